//! The targets of `$ref`: documents, subschemas with an `$id`, and anchors.

use std::collections::BTreeMap;

use super::{ReferencedDocument, uri};
use crate::json::JsonValue;
use crate::json_schema::limits::{PARSED_BYTES_PER_STEP, text_steps};
use crate::json_schema::node::JsonResourceId;
use crate::{BudgetExceeded, WorkBudget};

/// The keywords whose keys are names, and whose values are schemas.
const SCHEMA_MAPS: [&str; 6] =
    ["properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas"];

/// The keywords whose values are data, so that an `$id` in them means nothing.
const DATA_KEYWORDS: [&str; 4] = ["enum", "const", "default", "examples"];

/// The name under which `$recursiveAnchor` is a dynamic anchor. No `$dynamicAnchor` has it.
pub const RECURSIVE_ANCHOR: &str = "";

/// A version of the specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum JsonSchemaDraft {
    Draft4,
    Draft6,
    Draft7,
    Draft2019,
    Draft2020,
}

impl JsonSchemaDraft {
    /// The draft whose meta-schema has this address.
    pub fn of_address(address: &str) -> Option<Self> {
        let (_, path) = address.trim_end_matches('#').split_once("://json-schema.org/")?;
        match path {
            "draft-04/schema" => Some(Self::Draft4),
            "draft-06/schema" => Some(Self::Draft6),
            "draft-07/schema" => Some(Self::Draft7),
            "draft/2019-09/schema" => Some(Self::Draft2019),
            "draft/2020-12/schema" => Some(Self::Draft2020),
            _ => None,
        }
    }

    fn of_schema(schema: &JsonValue) -> Option<Self> {
        Self::of_address(schema.get("$schema")?.as_str()?)
    }

    fn id_of(self, schema: &JsonValue) -> Option<&str> {
        schema.get(if self == Self::Draft4 { "id" } else { "$id" })?.as_str()
    }
}

/// A subschema, and the resource that it is in.
#[derive(Debug, Clone, Copy)]
pub struct LocatedSchema<'a> {
    pub value: &'a JsonValue,
    pub resource: JsonResourceId,
}

/// A document, or a subschema with an address of its own.
struct JsonResource<'a> {
    root: &'a JsonValue,
    address: String,
    draft: JsonSchemaDraft,
    /// The document that contains it.
    document: JsonResourceId,
    anchors: BTreeMap<&'a str, &'a JsonValue>,
}

/// All resources of a schema and its references. The first is the schema itself.
#[derive(Default)]
pub struct JsonResourceIndex<'a> {
    resources: Vec<JsonResource<'a>>,
    by_address: BTreeMap<String, JsonResourceId>,
    by_root: BTreeMap<*const JsonValue, JsonResourceId>,
    dynamic_anchors: BTreeMap<&'a str, Vec<LocatedSchema<'a>>>,
}

impl<'a> JsonResourceIndex<'a> {
    pub fn new(
        root: &'a JsonValue,
        documents: &'a [ReferencedDocument<'_>],
        budget: &mut WorkBudget,
    ) -> Result<Self, BudgetExceeded> {
        let mut index = Self::default();
        let own = index.add_document(root, "", JsonSchemaDraft::Draft7, budget)?;
        let base = index.resource(own).address.clone();
        // The schema's direct references come last, and win over others of the same name.
        for document in documents.iter().rev() {
            budget.spend(text_steps(&base))?;
            let name = document.name.trim_end_matches('#');
            let address = uri::resolve(&base, name);
            let added = index.add_document(&document.value, &address, index.draft(own), budget)?;
            index.by_address.entry(name.to_owned()).or_insert(added);
        }
        Ok(index)
    }

    pub fn draft(&self, resource: JsonResourceId) -> JsonSchemaDraft {
        self.resource(resource).draft
    }

    /// A value that lies directly in a schema of `parent`.
    pub fn locate(&self, value: &'a JsonValue, parent: JsonResourceId) -> LocatedSchema<'a> {
        let own = self.by_root.get(&std::ptr::from_ref(value));
        LocatedSchema { value, resource: own.copied().unwrap_or(parent) }
    }

    /// The subschemas that have this dynamic anchor.
    pub fn dynamic_anchors(&self, name: &str) -> &[LocatedSchema<'a>] {
        self.dynamic_anchors.get(name).map_or(&[], Vec::as_slice)
    }

    /// The target of a `$ref` in the resource `from`.
    pub fn find(
        &self,
        reference: &str,
        from: JsonResourceId,
        budget: &mut WorkBudget,
    ) -> Result<Option<LocatedSchema<'a>>, BudgetExceeded> {
        let origin = self.resource(from);
        budget.spend(
            8 + (reference.len() / PARSED_BYTES_PER_STEP) as u64 + text_steps(&origin.address),
        )?;
        let (address, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let fragment = uri::percent_decoded(fragment);
        // Generators put an `$id` on every subschema, and still mean the document by `#`.
        let candidates = match address {
            "" => [Some(from), Some(origin.document)],
            _ => [uri::resolve(&origin.address, address).as_str(), address]
                .map(|name| self.by_address.get(name).copied()),
        };
        let candidates = candidates.into_iter().flatten();
        // Confluent's parsers also read `#/` as the root, and a plus as a space.
        let lenient = if fragment == "/" { String::new() } else { fragment.replace('+', " ") };
        let find = |fragment: &str| {
            candidates.clone().find_map(|resource| self.find_fragment(resource, fragment))
        };
        Ok(find(&fragment).or_else(|| find(&lenient)))
    }

    fn find_fragment(&self, id: JsonResourceId, fragment: &str) -> Option<LocatedSchema<'a>> {
        let resource = self.resource(id);
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return Some(self.locate(resource.anchors.get(fragment)?, id));
        }
        let mut found = LocatedSchema { value: resource.root, resource: id };
        for part in fragment.split('/').skip(1) {
            let value = match found.value {
                JsonValue::Array(items) => items.get(part.parse::<usize>().ok()?)?,
                other => other.get(&part.replace("~1", "/").replace("~0", "~"))?,
            };
            found = self.locate(value, found.resource);
        }
        Some(found)
    }

    fn resource(&self, id: JsonResourceId) -> &JsonResource<'a> {
        &self.resources[id.0]
    }

    fn add_document(
        &mut self,
        root: &'a JsonValue,
        address: &str,
        default_draft: JsonSchemaDraft,
        budget: &mut WorkBudget,
    ) -> Result<JsonResourceId, BudgetExceeded> {
        let draft = JsonSchemaDraft::of_schema(root).unwrap_or(default_draft);
        let id = draft.id_of(root).and_then(|id| id.split('#').next()).unwrap_or_default();
        let document = JsonResourceId(self.resources.len());
        self.add_resource(root, uri::resolve(address, id), draft, document);
        self.by_address.entry(address.to_owned()).or_insert(document);
        self.scan(root, document, budget)?;
        Ok(document)
    }

    fn add_resource(
        &mut self,
        root: &'a JsonValue,
        address: String,
        draft: JsonSchemaDraft,
        document: JsonResourceId,
    ) -> JsonResourceId {
        let id = JsonResourceId(self.resources.len());
        self.by_address.entry(address.clone()).or_insert(id);
        self.by_root.insert(root, id);
        let anchors = BTreeMap::new();
        self.resources.push(JsonResource { root, address, draft, document, anchors });
        id
    }

    /// Registers the addresses and anchors in `value`. The parser has bounded the depth.
    fn scan(
        &mut self,
        value: &'a JsonValue,
        parent: JsonResourceId,
        budget: &mut WorkBudget,
    ) -> Result<(), BudgetExceeded> {
        budget.spend(1)?;
        if let Some(items) = value.as_array() {
            return items.iter().try_for_each(|item| self.scan(item, parent, budget));
        }
        let Some(object) = value.as_object() else { return Ok(()) };
        let resource = self.register(value, parent, budget)?;
        for (keyword, member) in object.iter() {
            match member.as_object() {
                _ if DATA_KEYWORDS.contains(&keyword) => {}
                Some(schemas) if SCHEMA_MAPS.contains(&keyword) => {
                    schemas.values().try_for_each(|schema| self.scan(schema, resource, budget))?;
                }
                _ => self.scan(member, resource, budget)?,
            }
        }
        Ok(())
    }

    /// Registers the address and the anchors of one schema object, and returns its resource.
    fn register(
        &mut self,
        schema: &'a JsonValue,
        parent: JsonResourceId,
        budget: &mut WorkBudget,
    ) -> Result<JsonResourceId, BudgetExceeded> {
        let outer = self.resource(parent);
        let draft = JsonSchemaDraft::of_schema(schema).unwrap_or(outer.draft);
        let is_ignored = draft < JsonSchemaDraft::Draft2019 && schema.get("$ref").is_some();
        let id = draft.id_of(schema).filter(|_| !is_ignored).unwrap_or_default();
        let (address, fragment) = id.split_once('#').unwrap_or((id, ""));
        let mut resource = parent;
        if !address.is_empty() && !std::ptr::eq(schema, outer.root) {
            // The address is stored, so each of its bytes costs a step.
            budget.spend((outer.address.len() + address.len()) as u64)?;
            let address = uri::resolve(&outer.address, address);
            resource = self.add_resource(schema, address, draft, outer.document);
        }
        let text_of = |keyword| schema.get(keyword).and_then(JsonValue::as_str);
        let dynamic = text_of("$dynamicAnchor").filter(|name| !name.is_empty());
        for anchor in [Some(fragment), text_of("$anchor"), dynamic].into_iter().flatten() {
            self.resources[resource.0].anchors.entry(anchor).or_insert(schema);
        }
        let is_recursive = schema.get("$recursiveAnchor") == Some(&JsonValue::Bool(true));
        if let Some(name) = dynamic.or(is_recursive.then_some(RECURSIVE_ANCHOR)) {
            let located = LocatedSchema { value: schema, resource };
            self.dynamic_anchors.entry(name).or_default().push(located);
        }
        Ok(resource)
    }
}
