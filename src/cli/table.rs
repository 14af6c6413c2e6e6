//! Tables: with a border on a terminal, and as plain columns in a pipe.

use std::io::IsTerminal;

use comfy_table::{CellAlignment, Table, presets};

use super::print;

/// A table for standard output. An empty cell is shown as `-`.
pub fn table<const N: usize>(
    columns: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let cell = |text: String| if text.is_empty() { "-".to_owned() } else { print::line(&text) };
    let rows: Vec<_> = rows.into_iter().map(|row| row.map(cell)).collect();
    if std::io::stdout().is_terminal() { framed(columns, rows) } else { plain(columns, rows) }
}

/// A column is aligned to the right if all its cells are numbers.
fn framed<const N: usize>(columns: [&str; N], rows: Vec<[String; N]>) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(columns);
    let is_number = |cell: &str| cell == "-" || cell.bytes().all(|byte| byte.is_ascii_digit());
    let are_numbers: Vec<_> = (0..N).map(|n| rows.iter().all(|row| is_number(&row[n]))).collect();
    table.add_rows(rows);
    for (column, is_right) in are_numbers.into_iter().enumerate() {
        if let Some(column) = table.column_mut(column).filter(|_| is_right) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.to_string()
}

/// One line for each row, with at least two spaces between cells. A heading is one word.
fn plain<const N: usize>(columns: [&str; N], rows: Vec<[String; N]>) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_header(columns.map(|name| name.replace([' ', '-'], "_")));
    for column in table.add_rows(rows).column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_columns_are_two_spaces_apart() {
        let rows = [["1", "a b c d e", "x"], ["1234", "ü", "-"]].map(|row| row.map(str::to_owned));
        let expected = "id    that_is    last\n1     a b c d e  x\n1234  ü          -";
        assert_eq!(plain(["id", "that is", "last"], rows.into()), expected);
        assert_eq!(plain(["id", "name"], Vec::new()), "id  name");
    }

    /// Kafka's protocol limits a config value to 32,767 bytes.
    #[test]
    fn a_long_cell_stays_on_its_line() {
        let row = ["a ".repeat(16_384), "b".to_owned()];
        assert_eq!(plain(["value", "source"], vec![row]).lines().count(), 2);
    }
}
