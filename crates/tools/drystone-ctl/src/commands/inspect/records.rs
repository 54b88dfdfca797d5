//! Prints records of any number in each format of `-w`. In JSON each is a line, with its `type`.

use drystone_inspect::text::{escape, hex};
use indicatif::ProgressBar;
use serde_json::Value;

use crate::context::Context;
use crate::exit::Failure;
use crate::print::{Format, Printer};

/// A longer table is printed in parts.
const ROWS_MAX: usize = 1_000;

/// A field's name, its value for programs, and its text in a table if it has a column.
pub(crate) struct Field(&'static str, Value, Option<String>);

impl Field {
    pub(crate) fn new(name: &'static str, value: impl Into<Value>) -> Self {
        let value = value.into();
        let text = match &value {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        Self(name, value, Some(text))
    }

    pub(crate) fn shown_as(name: &'static str, value: impl Into<Value>, text: String) -> Self {
        Self(name, value.into(), Some(text))
    }

    pub(crate) fn bytes(name: &'static str, bytes: u64) -> Self {
        Self::shown_as(name, bytes, drystone_go::format_bytes(bytes))
    }

    pub(crate) fn without_column(name: &'static str, value: impl Into<Value>) -> Self {
        Self(name, value.into(), None)
    }
}

pub(crate) struct Records {
    printer: Printer,
    progress: ProgressBar,
    titles: Vec<String>,
    rows: Vec<Vec<String>>,
}

impl Records {
    pub(crate) fn new(printer: Printer, progress: ProgressBar) -> Self {
        Self { printer, progress, titles: Vec::new(), rows: Vec::new() }
    }

    pub(crate) fn is_for_people(&self) -> bool {
        matches!(self.printer.format, Format::Simple | Format::Table)
    }

    pub(crate) fn key(&self, key: &[u8]) -> String {
        if self.printer.hex { hex(key) } else { escape(key) }
    }

    /// Prints a record, or keeps it for [`Records::end_table`].
    pub(crate) fn row(
        &mut self,
        context: &mut Context<'_>,
        kind: &str,
        fields: Vec<Field>,
    ) -> Result<(), Failure> {
        if self.is_for_people() {
            let column = |Field(name, _, text)| {
                Some((name.replace("_per_second", "/s").replace('_', " ").to_uppercase(), text?))
            };
            let (titles, row) = fields.into_iter().filter_map(column).unzip();
            if titles != self.titles || self.rows.len() == ROWS_MAX {
                self.end_table(context)?;
            }
            self.titles = titles;
            self.rows.push(row);
            return Ok(());
        }
        let fields = [Field::new("type", kind)].into_iter().chain(fields);
        let [begin, colon, comma, end] = match self.printer.format {
            Format::Json => ["{", ":", ",", "}\n"],
            _ => ["", " : ", "\n", "\n\n"],
        };
        let fields =
            Vec::from_iter(fields.map(|Field(name, value, _)| format!("{name:?}{colon}{value}")));
        self.out(context, &format!("{begin}{}{end}", fields.join(comma)))
    }

    /// [`Records::row`], but the simple format has `text` instead.
    pub(crate) fn entry(
        &mut self,
        context: &mut Context<'_>,
        kind: &str,
        fields: Vec<Field>,
        text: &str,
    ) -> Result<(), Failure> {
        match self.printer.format {
            Format::Simple => self.out(context, text),
            _ => self.row(context, kind, fields),
        }
    }

    /// The same, but `text` is also printed between tables.
    pub(crate) fn summary(
        &mut self,
        context: &mut Context<'_>,
        kind: &str,
        fields: Vec<Field>,
        text: &str,
    ) -> Result<(), Failure> {
        self.end_table(context)?;
        if self.is_for_people() { self.out(context, text) } else { self.row(context, kind, fields) }
    }

    /// Prints the rows that were kept, and clears the line of progress.
    pub(crate) fn end_table(&mut self, context: &mut Context<'_>) -> Result<(), Failure> {
        let rows = std::mem::take(&mut self.rows);
        let text = match self.printer.format {
            _ if rows.is_empty() => String::new(),
            Format::Table => crate::format::table(&self.titles, &rows),
            _ => columns(&[vec![self.titles.clone()], rows].concat()),
        };
        self.out(context, &text)
    }

    fn out(&self, context: &mut Context<'_>, text: &str) -> Result<(), Failure> {
        if !self.progress.message().is_empty() {
            self.progress.set_message("");
        }
        context.out(text)
    }
}

/// Columns without lines. The last has names of any length, and is aligned left.
pub(crate) fn columns(rows: &[Vec<String>]) -> String {
    let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows[0].len() - 1).map(width).chain([0]).collect();
    let line = |row: &Vec<String>| {
        Vec::from_iter(row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:>width$}")))
            .join("  ")
            + "\n"
    };
    format!("\n{}", String::from_iter(rows.iter().map(line)))
}
