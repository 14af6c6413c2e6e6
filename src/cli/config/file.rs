//! Reads the TOML file.

use std::path::Path;

use toml::{Table, Value};
use yakt_cluster::env::read_text;

/// The keys of the file at `path`, each with its values as text. The key `cert` in the table `[tls]`
/// becomes `tls-cert`, and so does `tls_cert`.
pub(super) fn read(path: &Path) -> Result<Vec<(String, Vec<String>)>, String> {
    let text = read_text(path).map_err(|error| error.to_string())?;
    let mut keys = Vec::new();
    let table = text.parse().map_err(|error: toml::de::Error| {
        let start = error.span().map_or(0, |span| span.start);
        let line = text.bytes().take(start).filter(|byte| *byte == b'\n').count();
        let has_backslash = text.lines().nth(line).is_some_and(|line| line.contains('\\'));
        let hint = if has_backslash { "; put a path with \\ in 'single quotes'" } else { "" };
        format!("line {}: {}{hint}", line + 1, error.message())
    });
    let flattened = table.and_then(|table| flatten("", table, &mut keys));
    flattened.map(|()| keys).map_err(|error| format!("{}: {error}", path.display()))
}

fn flatten(start: &str, table: Table, keys: &mut Vec<(String, Vec<String>)>) -> Result<(), String> {
    for (key, value) in table {
        let key = format!("{start}{}", key.replace(['_', '.'], "-").to_ascii_lowercase());
        let values = match value {
            Value::Table(table) => {
                flatten(&format!("{key}-"), table, keys)?;
                continue;
            }
            Value::Array(values) => values,
            value => vec![value],
        };
        if keys.iter().any(|(other, _)| *other == key) {
            return Err(format!("{key:?} is set twice"));
        }
        let texts = values.into_iter().map(|value| match value {
            Value::String(text) => Ok(text),
            Value::Integer(number) => Ok(number.to_string()),
            Value::Float(number) => Ok(number.to_string()),
            Value::Boolean(flag) => Ok(flag.to_string()),
            _ => Err(format!("{key:?}: expected a text, a number, true or false")),
        });
        let texts = texts.collect::<Result<_, _>>()?;
        keys.push((key, texts));
    }
    Ok(())
}
