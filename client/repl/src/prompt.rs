//! The interactive prompt: multi-line input terminated by `;`, with completion, highlighting and history.
//!
//! Ctrl-C cancels the running query or discards the current line, without exiting.

use std::borrow::Cow;
use std::io::{IsTerminal, Write};

use reedline::{
    ColumnarMenu, Emacs, KeyCode, KeyModifiers, MenuBuilder, Prompt, PromptEditMode, PromptHistorySearch, Reedline,
    ReedlineEvent, ReedlineMenu, Signal, ValidationResult, Validator, default_emacs_keybindings,
};
use unum_host::user_path;
use unum_proto::io_error;
use unum_sdk::{Client, Error};

use crate::completer::LiveCompleter;
use crate::highlighter::SqlHighlighter;
use crate::history::FilteredHistory;
use crate::names::LiveNames;
use crate::runner::{Flow, Runner};
use crate::typeahead::Mode;
use crate::{Format, report, split};

const MENU: &str = "completion";

/// Runs the interactive shell until the user quits. Statement errors are printed and do not end it. If `rc` is set,
/// `~/.config/unum/sqlrc` runs first.
///
/// # Errors
/// Fails if the terminal cannot be read or written.
pub async fn run_interactive(client: &Client, format: Format, rc: bool) -> Result<(), Error> {
    let mut out = std::io::stdout();
    let greeting = writeln!(out, "unum: many nodes, one SQL table. \\? for help, \\q to quit.");
    greeting.map_err(|e| Error::Refused(format!("cannot write to the terminal: {e}")))?;
    let _mode = Mode::hold_input();
    let names = LiveNames::new(client.clone());
    let mut editor = editor(names.clone());
    let mut runner = Runner::of_prompt(client, format, &mut out);
    if rc {
        startup(&mut runner).await;
    }
    loop {
        names.refresh();
        // Reading the terminal blocks; nothing else runs on this thread meanwhile.
        let (back, signal) = tokio::task::spawn_blocking(move || {
            let signal = editor.read_line(&UnumPrompt);
            (editor, signal)
        })
        .await
        .map_err(|e| Error::Refused(format!("cannot read from the terminal: {e}")))?;
        editor = back;
        let text = match signal {
            Ok(Signal::Success(text)) => text,
            Ok(Signal::CtrlD) => return Ok(()),
            Ok(_) => continue,
            Err(e) => return Err(Error::Refused(format!("cannot read from the terminal: {e}"))),
        };
        let text = bare_command(&text).unwrap_or(text);
        if run_all(&mut runner, &text).await == Flow::Quit {
            return Ok(());
        }
    }
}

/// The meta command for a bare `help [STATEMENT]`, which the mysql client also accepts.
fn bare_command(text: &str) -> Option<String> {
    match text.trim().trim_end_matches(';').to_lowercase().as_str() {
        "help" => Some("\\?".into()),
        other => other.strip_prefix("help ").filter(|topic| !topic.contains('\n')).map(|topic| format!("\\h {topic}")),
    }
}

/// Runs the input, stopping at the first error or Ctrl-C.
async fn run_all(runner: &mut Runner<'_>, text: &str) -> Flow {
    for part in split::split(text).parts {
        let ran = tokio::select! {
            ran = runner.run(part) => ran,
            // Once this handler is installed, Ctrl-C no longer terminates the process.
            _ = tokio::signal::ctrl_c() => {
                // A failed write to stderr cannot be reported.
                let _ = writeln!(std::io::stderr(), "cancelled");
                return Flow::Continue;
            }
        };
        match ran {
            Ok(Flow::Continue) => {}
            Ok(Flow::Quit) => return Flow::Quit,
            Err(error) => {
                report(&error);
                return Flow::Continue;
            }
        }
    }
    Flow::Continue
}

/// Runs the user's `sqlrc`. Errors are reported but do not prevent the shell from starting.
async fn startup(runner: &mut Runner<'_>) {
    let Some(path) = user_path("XDG_CONFIG_HOME", ".config", "sqlrc") else { return };
    let text = match unum_proto::text::read_file(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return,
        Err(error) => {
            let why = io_error::explain_at(&path, &error);
            return report(&Error::Refused(format!("{} cannot be read: {why}", path.display())));
        }
    };
    for part in split::split(&text).parts {
        let what = match &part {
            split::Part::Meta(text) | split::Part::UnclosedComment { text, .. } => text.clone(),
            split::Part::Statement { sql, .. } => sql.clone(),
        };
        match runner.run(part).await {
            Ok(Flow::Continue) => {}
            Ok(Flow::Quit) => return,
            Err(error) => report(&Error::Refused(format!("{}: {what}: {error}", path.display()))),
        }
    }
}

fn editor(names: LiveNames) -> Reedline {
    let mut keys = default_emacs_keybindings();
    let complete = ReedlineEvent::UntilFound(vec![ReedlineEvent::Menu(MENU.into()), ReedlineEvent::MenuNext]);
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, complete);
    keys.add_binding(KeyModifiers::SHIFT, KeyCode::BackTab, ReedlineEvent::MenuPrevious);
    let menu = ColumnarMenu::default().with_name(MENU).with_columns(4).with_column_padding(2);
    let mut editor = Reedline::create()
        .with_validator(Box::new(StatementValidator))
        .with_completer(Box::new(LiveCompleter::new(names)))
        .with_menu(ReedlineMenu::EngineCompleter(Box::new(menu)))
        .with_quick_completions(true)
        .with_partial_completions(true)
        .with_edit_mode(Box::new(Emacs::new(keys)));
    editor = match std::env::var_os("NO_COLOR").is_none() && std::io::stdout().is_terminal() {
        true => editor.with_highlighter(Box::new(SqlHighlighter)),
        false => editor.with_ansi_colors(false),
    };
    let Some(path) = user_path("XDG_STATE_HOME", ".local/state", "history") else { return editor };
    match FilteredHistory::open(path.clone()) {
        Ok(history) => editor.with_history(Box::new(history)),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "cannot open the history file; history will not be saved");
            editor
        }
    }
}

/// Continues multi-line input until the statement is terminated. Meta commands need no terminator.
struct StatementValidator;

impl Validator for StatementValidator {
    fn validate(&self, line: &str) -> ValidationResult {
        match bare_command(line).is_some() || split::split(line).complete {
            true => ValidationResult::Complete,
            false => ValidationResult::Incomplete,
        }
    }
}

struct UnumPrompt;

impl Prompt for UnumPrompt {
    fn render_prompt_left(&self) -> Cow<'_, str> {
        "unum".into()
    }

    fn render_prompt_right(&self) -> Cow<'_, str> {
        "".into()
    }

    fn render_prompt_indicator(&self, _: PromptEditMode) -> Cow<'_, str> {
        "> ".into()
    }

    fn render_prompt_multiline_indicator(&self) -> Cow<'_, str> {
        "   -> ".into()
    }

    fn render_prompt_history_search_indicator(&self, search: PromptHistorySearch) -> Cow<'_, str> {
        format!("(history: {}) ", search.term).into()
    }
}
