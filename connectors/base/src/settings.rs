//! The one declaration of a connector's settings, from which the server checks files and prints `config example`.
//!
//! Wrap the connector's struct in `connector_settings!`. The first paragraph of a field's doc comment is its
//! description, and the values that it accepts follow from its type. Between the comment and any serde attributes,
//! `#[setting(...)]` can call the methods of [`SettingDeclaration`], as in `#[setting(range(1, 100))]`.

use serde::de::DeserializeOwned;

/// What a connector says about one setting, in addition to its type.
#[derive(Clone, Copy, Debug, Default)]
pub struct SettingDeclaration {
    /// The key in the configuration file.
    pub name: &'static str,
    /// The doc comment of the field.
    pub doc: &'static str,
    /// Whether the file must have the key.
    pub is_required: bool,
    /// The smallest and largest value of a count.
    pub range: Option<(i64, i64)>,
    /// The allowed variants of an enum, if not all of them are.
    pub choices: Option<&'static [&'static str]>,
}

impl SettingDeclaration {
    /// Makes the setting required.
    #[must_use]
    pub const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// Limits a count. Both ends are included.
    #[must_use]
    pub const fn range(self, min: i64, max: i64) -> Self {
        Self { range: Some((min, max)), ..self }
    }

    /// Allows only the formats that produce JSON.
    #[must_use]
    pub const fn json_formats(self) -> Self {
        Self { choices: Some(&["json", "flat", "debezium"]), ..self }
    }
}

/// Receives the settings of a connector, in the order of its fields.
pub trait SettingVisitor {
    /// Receives a setting whose field has the type `T`.
    fn visit<T: DeserializeOwned + 'static>(&mut self, setting: SettingDeclaration);
}

/// A struct that `connector_settings!` has declared.
pub trait ConnectorSettings {
    /// Passes every setting to `visitor`.
    fn declare(visitor: &mut impl SettingVisitor);
}

/// Declares the struct with the settings of a connector, and implements [`ConnectorSettings`] for it.
#[doc(hidden)]
#[macro_export]
macro_rules! connector_settings {
    (
        $(#[$($attribute:tt)+])+
        pub struct $name:ident {
            $(
                $(#[doc = $doc:expr])+
                $(#[setting($($option:ident $(($($argument:expr),+))?),+)])?
                $(#[serde($($serde:tt)+)])*
                pub $field:ident: $type:ty,
            )+
        }
    ) => {
        $(#[$($attribute)+])+
        #[allow(rustdoc::broken_intra_doc_links, rustdoc::bare_urls, reason = "descriptions are plain text")]
        pub struct $name {
            $(
                $(#[doc = $doc])+
                $(#[serde($($serde)+)])*
                pub $field: $type,
            )+
        }

        impl $crate::settings::ConnectorSettings for $name {
            fn declare(visitor: &mut impl $crate::settings::SettingVisitor) {
                $(
                    let setting = $crate::settings::SettingDeclaration {
                        name: stringify!($field),
                        doc: concat!($($doc, "\n"),+),
                        ..Default::default()
                    };
                    visitor.visit::<$type>(setting $($(.$option($($($argument),+)?))+)?);
                )+
            }
        }
    };
}

/// The description of a format option that several sinks have. Use it as `#[doc = format_option!(columns)]`.
#[doc(hidden)]
#[macro_export]
macro_rules! format_option {
    (format) => {
        "The format of a change: \"json\" (default), \"flat\" or \"debezium\". See docs/connect/formats.md."
    };
    (schemas_enable) => {
        "Whether each message includes its schema. Default: true for debezium, false for flat."
    };
    (columns) => {
        "The fields of JSON values to turn into columns, such as { total = \"double\" }. Not for value and json."
    };
    (exclude_fields) => {
        "JSON pointers to fields that are removed from values, such as `[\"/customer/email\"]`."
    };
    (mask_fields) => {
        "JSON pointers to fields that are replaced with `***`, such as `[\"/cards/*/number\"]`."
    };
    (set_op) => {
        "For flat and debezium: the operation of a set, \"u\" (default) or \"c\", which Flink needs."
    };
    (resolved) => {
        "Whether to add resolved marks, which say up to which time all changes have been delivered. Default: false."
    };
}
