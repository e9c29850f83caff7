//! Examples in the help of a command. They come first, before its arguments.

use clap::Command;

/// clap's own order, with the examples before the usage instead of before the description.
const TEMPLATE: &str = "\
{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}";

/// The line above the examples.
pub const EXAMPLES_HEADING: &str = "Examples:";

/// The name of a command, such as `ottla topic list`, and its examples.
pub type Examples = (&'static str, &'static [&'static str]);

/// Adds their examples to the command `name` and to those below it.
pub fn with_examples(command: Command, name: &str, all: &[Examples]) -> Command {
    let examples = all.iter().find(|(of, _)| *of == name);
    let examples =
        examples.map(|(_, lines)| format!("{EXAMPLES_HEADING}\n  {}", lines.join("\n  ")));
    command.help_template(TEMPLATE).before_help(examples.unwrap_or_default()).mut_subcommands(
        |below| {
            let name = format!("{name} {}", below.get_name());
            with_examples(below, &name, all)
        },
    )
}
