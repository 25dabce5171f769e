//! Parses YAML into a tree whose nodes carry their positions, for error messages.

use serde::Deserialize;
use serde::de::{Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_saphyr::Spanned;

/// Maximum nodes per file. An organisation of ten thousand agents has about half a million.
const NODES_MAX: usize = 20_000_000;

/// A position in the file. Line and column start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FilePosition {
    /// Line.
    pub line: u64,
    /// Column.
    pub column: u64,
}

/// A value with its position.
#[derive(Clone, Debug)]
pub struct YamlNode {
    /// Start of the value.
    pub at: FilePosition,
    /// The value.
    pub value: YamlValue,
}

/// The value of a node.
#[derive(Clone, Debug)]
pub enum YamlValue {
    /// Nothing, `~` or `null`.
    Null,
    /// Only `true` or `false`, so that `no` remains the language tag for Norwegian.
    Bool(bool),
    /// An integer or a floating-point number.
    Number(f64),
    /// Text.
    Text(String),
    /// A list.
    List(Vec<YamlNode>),
    /// Fields in the order of the file.
    Map(Vec<(String, YamlNode)>),
}

impl YamlValue {
    /// Describes the type for error messages.
    pub fn kind(&self) -> &'static str {
        match self {
            YamlValue::Null => "nothing",
            YamlValue::Bool(_) => "true or false",
            YamlValue::Number(_) => "a number",
            YamlValue::Text(_) => "text",
            YamlValue::List(_) => "a list",
            YamlValue::Map(_) => "a set of fields",
        }
    }
}

/// A YAML syntax error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    /// The position, if known.
    pub at: Option<FilePosition>,
    /// The parser's message.
    pub message: String,
}

/// Parses YAML text. An empty file is an empty map.
///
/// # Errors
/// Fails on invalid YAML or a duplicate key.
pub fn parse(text: &str) -> Result<YamlNode, SyntaxError> {
    let options = serde_saphyr::options! {
        strict_booleans: true,
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_events: 4 * NODES_MAX,
            max_nodes: NODES_MAX,
        },
    };
    let root = serde_saphyr::from_str_with_options::<YamlNode>(text, options).map_err(|error| {
        let at = error.location().map(|l| FilePosition {
            line: l.line(),
            column: l.column(),
        });
        let mut message = error.without_snippet().to_string();
        if let Some(at) = at {
            // The position is already printed before the message.
            let tail = format!(" at line {}, column {}", at.line, at.column);
            message = message.replace(&tail, "");
        }
        SyntaxError { at, message }
    })?;
    Ok(match root.value {
        YamlValue::Null => YamlNode {
            at: FilePosition { line: 1, column: 1 },
            value: YamlValue::Map(Vec::new()),
        },
        _ => root,
    })
}

impl<'de> Deserialize<'de> for YamlNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let spanned = Spanned::<YamlValue>::deserialize(deserializer)?;
        let at = spanned.referenced;
        Ok(YamlNode {
            at: FilePosition {
                line: at.line(),
                column: at.column(),
            },
            value: spanned.value,
        })
    }
}

impl<'de> Deserialize<'de> for YamlValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = YamlValue;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("any YAML value")
    }

    fn visit_unit<E>(self) -> Result<YamlValue, E> {
        Ok(YamlValue::Null)
    }

    fn visit_none<E>(self) -> Result<YamlValue, E> {
        Ok(YamlValue::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<YamlValue, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<YamlValue, E> {
        Ok(YamlValue::Bool(flag))
    }

    // All bounds are far below 2^53, so an `f64` represents every valid integer exactly.
    fn visit_i64<E>(self, number: i64) -> Result<YamlValue, E> {
        Ok(YamlValue::Number(number as f64))
    }

    fn visit_u64<E>(self, number: u64) -> Result<YamlValue, E> {
        Ok(YamlValue::Number(number as f64))
    }

    fn visit_i128<E>(self, number: i128) -> Result<YamlValue, E> {
        Ok(YamlValue::Number(number as f64))
    }

    fn visit_u128<E>(self, number: u128) -> Result<YamlValue, E> {
        Ok(YamlValue::Number(number as f64))
    }

    fn visit_f64<E>(self, number: f64) -> Result<YamlValue, E> {
        Ok(YamlValue::Number(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<YamlValue, E> {
        Ok(YamlValue::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<YamlValue, A::Error> {
        let mut list = Vec::new();
        while let Some(node) = seq.next_element()? {
            list.push(node);
        }
        Ok(YamlValue::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<YamlValue, A::Error> {
        let mut fields: Vec<(String, YamlNode)> = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            let node: YamlNode = map.next_value()?;
            if fields.iter().any(|(k, _)| *k == key) {
                return Err(A::Error::custom(format!("'{key}' is given twice")));
            }
            fields.push((key, node));
        }
        Ok(YamlValue::Map(fields))
    }
}

/// Returns the deepest node on a field path such as `agents[3].languages[0]`. An index may also be
/// an id.
pub fn locate<'a>(root: &'a YamlNode, path: &str) -> Option<&'a YamlNode> {
    let mut node = root;
    let mut found = false;
    for step in split_path(path) {
        let next = match (&node.value, step) {
            (YamlValue::Map(fields), PathSegment::Name(name)) => {
                fields.iter().find(|(key, _)| key == name).map(|(_, n)| n)
            }
            (YamlValue::List(list), PathSegment::Index(index)) => match index.parse::<usize>() {
                Ok(index) => list.get(index),
                Err(_) => list.iter().find(|n| id_of(n) == Some(index)),
            },
            _ => None,
        };
        match next {
            Some(next) => (node, found) = (next, true),
            None => break,
        }
    }
    found.then_some(node)
}

enum PathSegment<'a> {
    Name(&'a str),
    Index(&'a str),
}

fn split_path(path: &str) -> impl Iterator<Item = PathSegment<'_>> {
    // Ids may hold dots, so brackets bind before dots do.
    let mut rest = path;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches('.');
        if let Some(inner) = rest.strip_prefix('[') {
            let (index, tail) = inner.split_once(']')?;
            rest = tail;
            return Some(PathSegment::Index(index));
        }
        let end = rest.find(['.', '[']).unwrap_or(rest.len());
        let (name, tail) = rest.split_at(end);
        rest = tail;
        (!name.is_empty()).then_some(PathSegment::Name(name))
    })
}

/// Returns the id of an object.
pub fn id_of(node: &YamlNode) -> Option<&str> {
    let YamlValue::Map(fields) = &node.value else {
        return None;
    };
    fields.iter().find_map(|(key, node)| match &node.value {
        YamlValue::Text(id) if key == "id" => Some(id.as_str()),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\
agents:
  - id: ana
    languages:
      - {language: no, level: native}
      - {language: pt-BR, level: fluent}
  - id: b.c
    capacity: 3
queues:
  - {id: q, offer_timeout: 20s, open: 09:00}
";

    fn position_of(path: &str) -> Option<(u64, u64)> {
        let root = parse(FILE).unwrap();
        locate(&root, path).map(|n| (n.at.line, n.at.column))
    }

    #[test]
    fn locates_paths() {
        assert_eq!(position_of("agents[0].id"), Some((2, 9)));
        assert_eq!(
            position_of("agents[0].languages[1].language"),
            Some((5, 20))
        );
        assert_eq!(position_of("agents[1].capacity"), Some((7, 15)));
        assert_eq!(position_of("agents[b.c].capacity"), Some((7, 15)));
        assert_eq!(position_of("queues[0].offer_timeout"), Some((9, 28)));
        assert_eq!(position_of("agents[1].nowhere").map(|l| l.0), Some(6));
        assert_eq!(position_of("nowhere"), None);
    }

    #[test]
    fn plain_words_and_times_stay_text() {
        let root = parse(FILE).unwrap();
        let text = |path| match &locate(&root, path).unwrap().value {
            YamlValue::Text(text) => text.clone(),
            other => panic!("{other:?}"),
        };
        assert_eq!(text("agents[0].languages[0].language"), "no");
        assert_eq!(text("queues[0].open"), "09:00");
    }

    #[test]
    fn an_integer_of_any_size_is_a_number() {
        for digits in [19, 20, 35, 45] {
            for sign in ["", "-"] {
                let text = format!("{sign}{}", "9".repeat(digits));
                let value = parse(&text).expect(&text).value;
                assert!(matches!(value, YamlValue::Number(_)), "{text}: {value:?}");
            }
        }
    }

    #[test]
    fn rejects_invalid_yaml() {
        let error = parse("agents: [\n").unwrap_err();
        assert!(error.at.is_some(), "{error:?}");
        let error = parse("agents: []\nagents: []\n").unwrap_err();
        assert_eq!(error.at.map(|a| a.line), Some(2), "{error:?}");
        assert!(matches!(parse("").unwrap().value, YamlValue::Map(f) if f.is_empty()));
    }
}
