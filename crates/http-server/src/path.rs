//! Paths and their patterns. A path is split before it is decoded, so `%2F` is a slash within a name.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

use crate::error::{HttpError, HttpResult};
use crate::limits::PATH_SEGMENTS_MAX;

/// A named part of a request's path, decoded.
pub(crate) struct PathParameter {
    pub name: &'static str,
    pub value: String,
}

/// A literal sorts first, and so wins over a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PatternSegment {
    Literal(&'static str),
    Parameter(&'static str),
}

/// A path such as `/subjects/{subject}/versions`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PathPattern(Vec<PatternSegment>);

impl PathPattern {
    pub fn new(path: &'static str) -> Self {
        let segment = |text: &'static str| {
            let name = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
            name.map_or(PatternSegment::Literal(text), PatternSegment::Parameter)
        };
        Self(path.split('/').filter(|text| !text.is_empty()).map(segment).collect())
    }

    pub fn segment_count(&self) -> usize {
        self.0.len()
    }

    pub fn parameter_names(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().filter_map(|segment| match segment {
            PatternSegment::Literal(_) => None,
            PatternSegment::Parameter(name) => Some(*name),
        })
    }

    pub fn matches(&self, segments: &[Cow<'_, str>]) -> bool {
        self.0.len() == segments.len()
            && self.0.iter().zip(segments).all(|(own, text)| match own {
                PatternSegment::Literal(literal) => literal == text,
                PatternSegment::Parameter(_) => !text.is_empty(),
            })
    }

    /// The parameters of a path that matches.
    pub fn capture(&self, segments: &[Cow<'_, str>]) -> impl Iterator<Item = PathParameter> {
        self.0.iter().zip(segments).filter_map(|(own, text)| match own {
            PatternSegment::Literal(_) => None,
            PatternSegment::Parameter(name) => {
                Some(PathParameter { name, value: text.as_ref().to_owned() })
            }
        })
    }
}

/// The decoded segments. A base URL that ends in a slash doubles the first one, and one at the end means nothing.
pub(crate) fn segments(path: &str) -> HttpResult<Vec<Cow<'_, str>>> {
    let segments = path.trim_start_matches('/').split_terminator('/').take(PATH_SEGMENTS_MAX);
    let decoded = segments.map(|segment| percent_decode_str(segment).decode_utf8());
    let decoded: Result<_, _> = decoded.collect();
    decoded.map_err(|_| HttpError::of_code(400, "the path is not percent-encoded UTF-8"))
}
