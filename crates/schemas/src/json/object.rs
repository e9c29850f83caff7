//! A JSON object in the order of its text.

use std::collections::BTreeMap;

use super::JsonValue;

/// An object with more members has an index. A scan of fewer is as fast.
const SCANNED_MEMBERS_MAX: usize = 16;

/// The members of an object, in the order of insertion. A look-up takes logarithmic time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JsonObject {
    members: Vec<JsonMember>,
    /// The position of each key. It is empty in a small object.
    positions: BTreeMap<String, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct JsonMember {
    key: String,
    value: JsonValue,
}

impl JsonObject {
    /// An object without members.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// True if there is no member.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The value of `key`.
    pub fn get(&self, key: &str) -> Option<&JsonValue> {
        Some(&self.members.get(self.position(key)?)?.value)
    }

    /// True if `key` has a value.
    pub fn contains_key(&self, key: &str) -> bool {
        self.position(key).is_some()
    }

    /// Sets the value of `key`. A repeated key keeps its first position, as in Jackson.
    pub fn insert(&mut self, key: String, value: JsonValue) {
        if let Some(member) = self.position(&key).and_then(|index| self.members.get_mut(index)) {
            member.value = value;
            return;
        }
        if !self.positions.is_empty() {
            self.positions.insert(key.clone(), self.members.len());
        }
        self.members.push(JsonMember { key, value });
        if self.positions.is_empty() {
            self.rebuild_index();
        }
    }

    /// The keys and values, in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &JsonValue)> + Clone {
        self.members.iter().map(|member| (member.key.as_str(), &member.value))
    }

    /// The keys, in order.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &str> + Clone {
        self.members.iter().map(|member| member.key.as_str())
    }

    /// The values, in order.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &JsonValue> + Clone {
        self.members.iter().map(|member| &member.value)
    }

    /// The values, in order, for changing them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut JsonValue> {
        self.members.iter_mut().map(|member| &mut member.value)
    }

    /// Sorts this object's own keys by their UTF-16 code units, as Java sorts strings.
    pub fn sort_keys(&mut self) {
        self.members.sort_by(|left, right| left.key.encode_utf16().cmp(right.key.encode_utf16()));
        self.rebuild_index();
    }

    fn position(&self, key: &str) -> Option<usize> {
        if self.positions.is_empty() {
            self.members.iter().position(|member| member.key == key)
        } else {
            self.positions.get(key).copied()
        }
    }

    fn rebuild_index(&mut self) {
        if self.members.len() > SCANNED_MEMBERS_MAX {
            self.positions = self.keys().map(str::to_owned).zip(0..).collect();
        }
    }
}

impl FromIterator<(String, JsonValue)> for JsonObject {
    fn from_iter<I: IntoIterator<Item = (String, JsonValue)>>(members: I) -> Self {
        let mut object = Self::new();
        for (key, value) in members {
            object.insert(key, value);
        }
        object
    }
}
