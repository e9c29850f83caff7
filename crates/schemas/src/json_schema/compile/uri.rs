//! The addresses in `$id` and `$ref` (RFC 3986). They are names, and nothing is ever fetched.

/// The address of `reference` in a document at `base`. Neither has a fragment.
pub fn resolve(base: &str, reference: &str) -> String {
    if reference.is_empty() {
        return base.to_owned();
    }
    if scheme_length(reference) > 0 {
        return reference.to_owned();
    }
    let (scheme, after_scheme) = base.split_at(scheme_length(base));
    if reference.starts_with("//") {
        return format!("{scheme}{reference}");
    }
    let authority_length = match after_scheme.strip_prefix("//") {
        Some(rest) => 2 + rest.find(['/', '?']).unwrap_or(rest.len()),
        None => 0,
    };
    let (authority, path) = after_scheme.split_at(authority_length);
    let path = path.split('?').next().unwrap_or_default();
    let folder = match path.rfind('/') {
        _ if reference.starts_with('/') => "",
        Some(slash) => &path[..=slash],
        None if authority.is_empty() => "",
        None => "/",
    };
    format!("{scheme}{authority}{}", without_dot_segments(&format!("{folder}{reference}")))
}

/// The length of the scheme with its colon, or 0.
fn scheme_length(address: &str) -> usize {
    let is_of_scheme =
        |character: char| character.is_ascii_alphanumeric() || "+-.".contains(character);
    match address.split_once(':') {
        Some((scheme, _)) if !scheme.is_empty() && scheme.chars().all(is_of_scheme) => {
            scheme.len() + 1
        }
        _ => 0,
    }
}

/// A relative path keeps its leading `..`, because a reference's name may begin with it.
fn without_dot_segments(path: &str) -> String {
    let mut segments: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match (segment, segments.as_slice()) {
            (".", _) | ("..", [""]) => {}
            ("..", [.., last]) if *last != ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    segments.join("/")
}

/// Decodes the escapes of a fragment. A malformed one stays as it is.
pub fn percent_decoded(fragment: &str) -> String {
    let mut pieces = fragment.split('%');
    let mut bytes = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        match piece.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend(std::iter::once(byte).chain(piece.bytes().skip(2))),
            None => bytes.extend(std::iter::once(b'%').chain(piece.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
