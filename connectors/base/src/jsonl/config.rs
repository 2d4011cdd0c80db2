//! [`JsonlConfig`]: the settings of the sink for JSON lines.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::format::{ColumnType, FormatName, FormatSettings, OnNewColumn, SetOp, TableRules};
use crate::{InvalidSettings, format_option, settings};

settings! {
    /// The settings of a JSON lines sink.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct JsonlConfig {
        #[required]
        /// The file that lines are appended to, or `-` for standard output, which must be a file or a terminal.
        /// The sink creates the file if it is missing.
        pub path: PathBuf,
        #[doc = format_option!(format)]
        #[setting(json_formats)]
        pub format: Option<FormatName> = None,
        #[doc = format_option!(schemas_enable)]
        pub schemas_enable: Option<bool> = None,
        #[doc = format_option!(columns)]
        pub columns: BTreeMap<String, ColumnType> = BTreeMap::new(),
        #[doc = format_option!(exclude_fields)]
        pub exclude_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(mask_fields)]
        pub mask_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(tables)]
        pub tables: BTreeMap<String, TableRules> = BTreeMap::new(),
        #[doc = format_option!(on_new_column)]
        pub on_new_column: OnNewColumn = OnNewColumn::default(),
        #[doc = format_option!(set_op)]
        pub set_op: Option<SetOp> = None,
        #[doc = format_option!(resolved)]
        pub resolved: bool = false,
    }
}

impl JsonlConfig {
    /// Creates the default settings for the file at `path`, or for standard output if `path` is `-`.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self::with_defaults(path.into())
    }

    /// Validates the settings and returns them unchanged.
    ///
    /// # Errors
    /// Returns one problem for each invalid setting.
    pub fn validate(self) -> Result<Self, InvalidSettings> {
        let mut problems = Vec::new();
        if self.file().is_some_and(|path| path.file_name().is_none()) {
            let said = format!(
                "{:?} is not a file name; give the path of a file, or \"-\" for standard output",
                self.path
            );
            problems.push(("path".to_owned(), said));
        }
        if self.path.starts_with("~") {
            let said =
                format!("{:?} begins with ~, which only a shell expands; write the full path", self.path);
            problems.push(("path".to_owned(), said));
        }
        let format = self.format();
        if format.format == FormatName::Value {
            let said = "\"value\" does not include the key; use \"json\", \"flat\" or \"debezium\"";
            problems.push(("format".to_owned(), said.to_owned()));
        }
        problems.extend(format.problems().into_iter().map(|(key, said)| (key.to_owned(), said)));
        InvalidSettings::unless_empty(problems)?;
        Ok(self)
    }

    /// Returns the format settings.
    pub(super) fn format(&self) -> FormatSettings {
        FormatSettings {
            schemas_enable: self.schemas_enable,
            columns: self.columns.clone(),
            exclude_fields: self.exclude_fields.clone(),
            mask_fields: self.mask_fields.clone(),
            tables: self.tables.clone(),
            on_new_column: self.on_new_column,
            set_op: self.set_op,
            ..FormatSettings::new(self.format.unwrap_or(FormatName::Json))
        }
    }

    /// Returns the path of the file, or `None` if lines go to standard output.
    pub fn file(&self) -> Option<&Path> {
        (self.path.as_os_str() != "-").then_some(self.path.as_path())
    }
}
