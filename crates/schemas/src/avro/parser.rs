//! From JSON text to types.
//!
//! The parser accepts what Java's Avro 1.12 accepts. A name may be used before its definition, and
//! a definition may be repeated if both are equal. Defaults and namespaces are checked in `strict`.

use std::collections::{BTreeMap, BTreeSet};

use super::attributes::{AvroAttributes, ENUM_ATTRIBUTES, FIELD_ATTRIBUTES, TYPE_ATTRIBUTES};
use super::limits::{BYTES_PER_STEP, PARSE_STEPS};
use super::name::{AvroName, check_identifier};
use super::redefinition::is_same_definition;
use super::types::{
    AvroEnum, AvroField, AvroFixed, AvroKind, AvroNaming, AvroPrimitive, AvroRecord, AvroType,
    AvroTypeId, AvroTypes,
};
use crate::json::{self, JsonNumber, JsonValue, excerpt};
use crate::{SchemaError, WorkBudget};

/// Parses texts one after the other. A later text may use the names of the earlier ones.
pub struct AvroParser<'a> {
    types: AvroTypes,
    names: BTreeMap<AvroName, AvroDeclaration>,
    /// The names that the current text uses and has not yet defined.
    undefined: BTreeSet<AvroName>,
    /// The names of the enclosing types and fields. After an error, they say where it is.
    place: Vec<String>,
    budget: &'a mut WorkBudget,
}

#[derive(Clone, Copy)]
struct AvroDeclaration {
    id: AvroTypeId,
    /// False until the end of the definition. Until then, the id has a placeholder.
    is_complete: bool,
}

impl<'a> AvroParser<'a> {
    pub fn new(budget: &'a mut WorkBudget) -> Self {
        Self {
            types: AvroTypes::new(),
            names: BTreeMap::new(),
            undefined: BTreeSet::new(),
            place: Vec::new(),
            budget,
        }
    }

    /// Parses one text, and returns its outermost type.
    pub fn parse(&mut self, text: &str) -> Result<AvroTypeId, SchemaError> {
        self.spend_on(text)?;
        let mut value = json::parse_with_comments(text)?;
        value.map_numbers(JsonNumber::to_java_double);
        let root = self.any_type(&value, "").map_err(|error| self.locate(error))?;
        match self.undefined.first() {
            Some(name) => Err(SchemaError::invalid(format!(
                "the type {:?} is not defined: define it, or add a reference to its subject",
                name.full()
            ))),
            None => Ok(root),
        }
    }

    pub fn type_count(&self) -> usize {
        self.types.iter().len()
    }

    pub fn into_types(self) -> AvroTypes {
        self.types
    }

    fn locate(&self, error: SchemaError) -> SchemaError {
        match self.place.as_slice() {
            [] => error,
            [.., outer, inner] => error.within(format_args!("in {outer}, {inner}")),
            [only] => error.within(format_args!("in {only}")),
        }
    }

    fn spend_on(&mut self, text: &str) -> Result<(), SchemaError> {
        Ok(self.budget.spend(PARSE_STEPS + (text.len() / BYTES_PER_STEP) as u64)?)
    }

    fn any_type(&mut self, value: &JsonValue, namespace: &str) -> Result<AvroTypeId, SchemaError> {
        self.budget.spend(PARSE_STEPS)?;
        match value {
            JsonValue::String(name) => self.type_by_name(name, namespace),
            JsonValue::Array(branches) => self.union(branches, namespace),
            JsonValue::Object(object) => self.declared_type(AvroAttributes::new(object), namespace),
            _ => Err(SchemaError::invalid(format!(
                "a type is a string, an object or an array, not {}",
                excerpt(&value.to_string())
            ))),
        }
    }

    fn declared_type(
        &mut self,
        attributes: AvroAttributes<'_>,
        namespace: &str,
    ) -> Result<AvroTypeId, SchemaError> {
        let kind = match attributes.text("type")? {
            keyword @ ("record" | "error" | "enum" | "fixed") => {
                return self.named_type(keyword, attributes, namespace);
            }
            "array" => AvroKind::Array(self.any_type(attributes.required("items")?, namespace)?),
            "map" => AvroKind::Map(self.any_type(attributes.required("values")?, namespace)?),
            name => match AvroPrimitive::from_name(name) {
                Some(primitive) => AvroKind::Primitive(primitive),
                None => return self.type_by_name(name, namespace),
            },
        };
        Ok(self.types.add(AvroType { kind, properties: attributes.properties(TYPE_ATTRIBUTES) }))
    }

    /// Finds a name in `namespace`, then among the names without one, or else expects it later.
    fn type_by_name(&mut self, text: &str, namespace: &str) -> Result<AvroTypeId, SchemaError> {
        if let Some(primitive) = AvroPrimitive::from_name(text) {
            return Ok(primitive.id());
        }
        let name = AvroName::new(text, namespace)?;
        self.spend_on(name.full())?;
        let unqualified = AvroName::new(text, "")?;
        let defined = [&name, &unqualified].into_iter().find_map(|candidate| {
            self.names.get(candidate).filter(|_| !self.undefined.contains(candidate))
        });
        if let Some(declaration) = defined.or_else(|| self.names.get(&name)) {
            return Ok(declaration.id);
        }
        self.undefined.insert(name.clone());
        Ok(self.declare(name))
    }

    fn declare(&mut self, name: AvroName) -> AvroTypeId {
        // The placeholder has the name, so a union can tell its branches apart.
        let naming = AvroNaming { name: name.clone(), doc: None, aliases: Vec::new() };
        let placeholder = AvroKind::Fixed(Box::new(AvroFixed { naming, size: 0 }));
        let id = self.types.add(AvroType::plain(placeholder));
        self.names.insert(name, AvroDeclaration { id, is_complete: false });
        id
    }

    fn union(&mut self, values: &[JsonValue], namespace: &str) -> Result<AvroTypeId, SchemaError> {
        let mut branches = Vec::new();
        for value in values {
            branches.push(self.any_type(value, namespace)?);
        }
        let mut names = BTreeSet::new();
        for branch in branches.iter().map(|id| &self.types[*id]) {
            if matches!(branch.kind, AvroKind::Union(_)) {
                return Err(SchemaError::invalid("a union cannot be a branch of a union"));
            }
            let name = branch.branch_name();
            if !names.insert(name) {
                return Err(SchemaError::invalid(format!("a union has the type {name} twice")));
            }
        }
        Ok(self.types.add(AvroType::plain(AvroKind::Union(branches))))
    }

    fn named_type(
        &mut self,
        keyword: &str,
        attributes: AvroAttributes<'_>,
        namespace: &str,
    ) -> Result<AvroTypeId, SchemaError> {
        let naming = self.naming(attributes, namespace)?;
        let name = naming.name.clone();
        let declaration = self.begin_definition(&name)?;
        self.place.push(format!("{keyword} {}", name.full()));
        let kind = match keyword {
            "enum" => self.enumeration(naming, attributes)?,
            "fixed" => AvroKind::Fixed(Box::new(AvroFixed { naming, size: attributes.size()? })),
            _ => {
                let fields = self.fields(attributes.array("fields")?, name.namespace())?;
                AvroKind::Record(Box::new(AvroRecord::new(naming, keyword == "error", fields)))
            }
        };
        self.place.pop();
        let reserved = if keyword == "enum" { ENUM_ATTRIBUTES } else { TYPE_ATTRIBUTES };
        let definition = AvroType { kind, properties: attributes.properties(reserved) };
        if !declaration.is_complete {
            self.types.replace(declaration.id, definition);
            self.names.insert(name, AvroDeclaration { is_complete: true, ..declaration });
        } else if !is_same_definition(&self.types, &self.types[declaration.id], &definition) {
            return Err(defined_twice(&name));
        }
        Ok(declaration.id)
    }

    fn begin_definition(&mut self, name: &AvroName) -> Result<AvroDeclaration, SchemaError> {
        let was_expected = self.undefined.remove(name);
        match self.names.get(name) {
            Some(declaration) if was_expected || declaration.is_complete => Ok(*declaration),
            Some(_) => Err(defined_twice(name)),
            None => Ok(AvroDeclaration { id: self.declare(name.clone()), is_complete: false }),
        }
    }

    fn naming(
        &mut self,
        attributes: AvroAttributes<'_>,
        namespace: &str,
    ) -> Result<AvroNaming, SchemaError> {
        let namespace = attributes.optional_text("namespace").unwrap_or(namespace);
        let name = AvroName::new(attributes.text("name")?, namespace)?;
        self.spend_on(name.full())?;
        if AvroPrimitive::from_name(name.full()).is_some() {
            let name = name.full();
            return Err(SchemaError::invalid(format!("{name} is the name of a primitive type")));
        }
        let mut aliases = Vec::new();
        let mut seen = BTreeSet::new();
        for text in attributes.aliases()? {
            // Java prints ".Old" as "Old", so the stored text has it in the type's namespace.
            let text = text.strip_prefix('.').filter(|rest| !rest.contains('.')).unwrap_or(text);
            let alias = AvroName::of_alias(text, name.namespace())?;
            self.spend_on(alias.full())?;
            aliases.extend(seen.insert(alias.clone()).then_some(alias));
        }
        Ok(AvroNaming { name, doc: attributes.doc(), aliases })
    }

    fn enumeration(
        &mut self,
        naming: AvroNaming,
        attributes: AvroAttributes<'_>,
    ) -> Result<AvroKind, SchemaError> {
        let mut symbols = Vec::new();
        let mut ordinals = BTreeMap::new();
        for symbol in attributes.texts("symbols")? {
            self.budget.spend(PARSE_STEPS)?;
            check_identifier(symbol)?;
            if ordinals.insert(symbol.to_owned(), symbols.len()).is_some() {
                return Err(SchemaError::invalid(format!("the symbol {symbol} occurs twice")));
            }
            symbols.push(symbol.to_owned());
        }
        let default = attributes.optional_text("default").map(str::to_owned);
        if let Some(unknown) = default.as_ref().filter(|symbol| !ordinals.contains_key(*symbol)) {
            let unknown = excerpt(unknown);
            let error = SchemaError::invalid(format!("the default {unknown:?} is not a symbol"));
            // Before Avro 1.9, it was a property like any other.
            return Err(error.tolerated_elsewhere());
        }
        Ok(AvroKind::Enum(Box::new(AvroEnum { naming, symbols, ordinals, default })))
    }

    fn fields(
        &mut self,
        values: &[JsonValue],
        namespace: &str,
    ) -> Result<Vec<AvroField>, SchemaError> {
        let mut fields = Vec::new();
        let mut names = BTreeSet::new();
        for value in values {
            let attributes = value.as_object().map(AvroAttributes::new).ok_or_else(|| {
                SchemaError::invalid("a field is an object with a name and a type")
            })?;
            let name = attributes.text("name")?;
            check_identifier(name)?;
            if !names.insert(name) {
                return Err(SchemaError::invalid(format!("the field {name} occurs twice")));
            }
            self.place.push(format!("field {name}"));
            let type_id = self.any_type(attributes.required("type")?, namespace)?;
            fields.push(self.field(name, type_id, attributes)?);
            self.place.pop();
        }
        fields.shrink_to_fit();
        Ok(fields)
    }

    fn field(
        &mut self,
        name: &str,
        type_id: AvroTypeId,
        attributes: AvroAttributes<'_>,
    ) -> Result<AvroField, SchemaError> {
        let aliases = attributes.aliases()?;
        self.budget.spend(PARSE_STEPS * (1 + aliases.len() as u64))?;
        Ok(AvroField {
            name: name.to_owned(),
            type_id,
            doc: attributes.doc(),
            default: attributes.default(self.types[type_id].primitive())?,
            order: attributes.order()?,
            aliases: aliases.into_iter().map(str::to_owned).collect(),
            properties: attributes.properties(FIELD_ATTRIBUTES),
        })
    }
}

fn defined_twice(name: &AvroName) -> SchemaError {
    SchemaError::invalid(format!(
        "the type {} has two different definitions: define it once, and then use its name",
        name.full()
    ))
    .tolerated_elsewhere()
}
