//! Arrays of one dimension as text, such as `{1,NULL,"a b"}`.

/// Returns the elements of an array, or `None` if it is malformed or has several dimensions.
#[must_use]
pub fn parse(text: &str) -> Option<Vec<Option<String>>> {
    let mut rest = text
        .trim_matches(is_space)
        .strip_prefix('{')?
        .strip_suffix('}')?
        .trim_start_matches(is_space);
    let mut elements = Vec::new();
    while !rest.is_empty() {
        if !elements.is_empty() {
            rest = rest.strip_prefix(',')?.trim_start_matches(is_space);
        }
        elements.push(if let Some(quoted) = rest.strip_prefix('"') {
            let (mut characters, mut element) = (quoted.chars(), String::new());
            loop {
                match characters.next()? {
                    '"' => break,
                    '\\' => element.push(characters.next()?),
                    character => element.push(character),
                }
            }
            rest = characters.as_str().trim_start_matches(is_space);
            Some(element)
        } else {
            let plain;
            (plain, rest) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
            if plain.is_empty() || plain.contains(['{', '}', '"', '\\']) {
                return None;
            }
            Some(plain.trim_end_matches(is_space).to_owned())
                .filter(|plain| !plain.eq_ignore_ascii_case("NULL"))
        });
    }
    Some(elements)
}

/// Returns whether PostgreSQL skips a character around an element. Other spaces of Unicode belong to it.
pub fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t'..='\r')
}

/// Returns an element in quotes, if it needs them.
#[must_use]
pub fn quoted(element: &str) -> Option<String> {
    let is_special = |character: char| character <= ' ' || "{},\"\\".contains(character);
    (element.is_empty() || element.eq_ignore_ascii_case("NULL") || element.contains(is_special))
        .then(|| format!("\"{}\"", element.replace('\\', "\\\\").replace('"', "\\\"")))
}
