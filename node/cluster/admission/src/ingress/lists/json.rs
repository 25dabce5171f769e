//! Counts the entries of a JSON request without building them.

use std::fmt;

use serde::Deserializer;
use serde::de::{self, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use tonic::Status;

use super::rules::{EntryCounter, FieldRule, METHODS};

/// JSON up to this size is cheap to build whatever it holds, so it is counted only as protobuf.
const SMALL_JSON_BYTES: usize = 4 << 10;

/// Checks the lists of a JSON request to a method. `service` is the full name.
///
/// # Errors
/// `INVALID_FIELD` if a list has too many entries. Malformed JSON is left to the parser, which
/// accepts less than this check, and so stops no later.
pub fn check_json_lists(service: &str, method: &str, json: &[u8]) -> Result<(), Status> {
    if json.len() <= SMALL_JSON_BYTES {
        return Ok(());
    }
    let Some(rules) = METHODS.get(&format!("/{service}/{method}")) else {
        return Ok(());
    };

    let mut count = JsonCount::default();
    let request = ValueVisitor {
        shape: ValueShape::Message(&rules.fields),
        count: &mut count,
    };
    let _ = request.deserialize(&mut serde_json::Deserializer::from_slice(json));
    count.rejection.map_or(Ok(()), Err)
}

#[derive(Default)]
struct JsonCount {
    counter: EntryCounter,
    /// The reason for stopping. An error of serde can carry only text.
    rejection: Option<Status>,
}

impl JsonCount {
    fn add_entry<E: de::Error>(&mut self, rule: &FieldRule, length: &mut usize) -> Result<(), E> {
        self.counter.add_entries(rule, length, 1).map_err(|status| {
            self.rejection = Some(status);
            E::custom("too many entries")
        })
    }
}

#[derive(Clone, Copy)]
enum ValueShape {
    /// A message with these rules. Without any, it may be a value of any kind.
    Message(&'static [FieldRule]),
    /// A list or a map.
    Repeated(&'static FieldRule),
}

/// Counts the entries in one JSON value.
struct ValueVisitor<'a> {
    shape: ValueShape,
    count: &'a mut JsonCount,
}

impl ValueVisitor<'_> {
    fn descend(&mut self, shape: ValueShape) -> ValueVisitor<'_> {
        let count = &mut *self.count;
        ValueVisitor { shape, count }
    }

    /// Counts a list or a map. `visit_entry` visits the next entry, and returns false at the end.
    fn count_entries<E: de::Error>(
        mut self,
        rule: &'static FieldRule,
        mut visit_entry: impl FnMut(ValueVisitor<'_>) -> Result<bool, E>,
    ) -> Result<(), E> {
        let mut length = 0;
        loop {
            self.count.counter.positions.push(length);
            let is_entry = visit_entry(self.descend(ValueShape::Message(&rule.children)))?;
            self.count.counter.positions.pop();

            if !is_entry {
                return Ok(());
            }
            self.count.add_entry::<E>(rule, &mut length)?;
        }
    }
}

impl<'de> DeserializeSeed<'de> for ValueVisitor<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        match self.shape {
            ValueShape::Message([]) => json.deserialize_ignored_any(IgnoredAny).map(drop),
            _ => json.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for ValueVisitor<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object, an array or null")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let ValueShape::Repeated(rule) = self.shape else {
            return Err(de::Error::custom("expected an object"));
        };
        self.count_entries::<A::Error>(rule, |entry| Ok(list.next_element_seed(entry)?.is_some()))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<(), A::Error> {
        let rules = match self.shape {
            ValueShape::Message(rules) => rules,
            // No map of a request has lists in its values.
            ValueShape::Repeated(rule) => {
                return self.count_entries::<A::Error>(rule, |_| {
                    Ok(object.next_entry::<IgnoredAny, IgnoredAny>()?.is_some())
                });
            }
        };

        while let Some(name) = object.next_key::<String>()? {
            let is_named = |rule: &&FieldRule| {
                rule.setting.name == name || rule.setting.field.json_name() == name
            };
            let shape = match rules.iter().find(is_named) {
                Some(rule) if rule.is_repeated => ValueShape::Repeated(rule),
                Some(rule) => ValueShape::Message(&rule.children),
                None => ValueShape::Message(&[]),
            };
            object.next_value_seed(self.descend(shape))?;
        }
        Ok(())
    }
}
