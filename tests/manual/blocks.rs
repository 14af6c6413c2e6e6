//! The code blocks of a document. A comment in the line before a block says what checks it:
//!
//! | comment | meaning |
//! |---|---|
//! | `<!-- file: PATH -->` | the block is a part of this file, in one of the manual's crates |
//! | `<!-- test: NAME -->` | a test executes the block |
//! | `<!-- ci: NAME -->` | `.ci/run` executes the block |

pub(crate) struct Block {
    /// The text of the comment. Empty if there is none.
    pub(crate) mark: String,
    pub(crate) text: String,
}

pub(crate) fn of(document: &str) -> Vec<Block> {
    let (mut blocks, mut lines, mut previous) = (Vec::new(), document.lines(), "");
    while let Some(line) = lines.next() {
        if line.starts_with("```") {
            let mark = previous.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
            let text =
                lines.by_ref().take_while(|line| *line != "```").flat_map(|line| [line, "\n"]);
            blocks.push(Block { mark: mark.unwrap_or_default().to_owned(), text: text.collect() });
        }
        previous = line;
    }
    blocks
}

/// The comments of all blocks, except those of files.
pub(crate) fn marks(document: &str) -> Vec<String> {
    let marks = of(document).into_iter().map(|block| block.mark);
    marks.filter(|mark| !mark.starts_with("file: ")).collect()
}

/// The text of the block with the comment `test: NAME`.
pub(crate) fn test(document: &str, name: &str) -> String {
    let block = of(document).into_iter().find(|block| block.mark == format!("test: {name}"));
    block.unwrap_or_else(|| panic!("the document has no block `test: {name}`")).text
}
