//! The `settings!` macro, which declares a section of the configuration or the settings of a connector.
//!
//! ```text
//! settings! {
//!     /// One of `[[trees]]`.
//!     #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
//!     #[serde(deny_unknown_fields)]
//!     pub struct TreeConfig {
//!         #[required]
//!         /// The name of the tree.
//!         pub name: String,
//!         /// How long a write waits for its dependencies.
//!         #[bounds(between(seconds(1), hours(24)))]
//!         pub apply_after: HumanDuration = seconds(30),
//!     }
//! }
//! ```
//!
//! The macro produces the public struct, its `Deserialize`, a constructor `with_defaults` that
//! takes the required settings, and an implementation of [`DeclaredSettings`].
//!
//! - The first paragraph of a setting's doc comment is its description in `config example`. Further paragraphs
//!   appear only in the API documentation and in the manual.
//! - The type of the field decides which TOML values it accepts, and whether the setting is a path.
//! - Required settings come first and have no default. They can have `#[serde(rename = "...")]`.
//! - Every other setting has a default and can have these attributes, in this order: `#[bounds(...)]` with a
//!   [`Bounds`], `#[setting(...)]` with methods of [`SettingDeclaration`], such as `reloadable`, and `#[serde(...)]`.
//! - A last field marked `#[other_keys]` collects the keys that a plugin reads.

pub mod bounds;
pub mod urls;

use std::any::Any;

use bounds::{Bounds, Quantity, Violation};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

/// What a declaration says about one setting, in addition to its type.
#[derive(Clone, Debug, Default)]
pub struct SettingDeclaration {
    /// The key in the configuration file.
    pub name: &'static str,
    /// The doc comment of the field.
    pub doc: &'static str,
    /// Whether the file must have the key.
    pub is_required: bool,
    /// The smallest and largest value of a count.
    pub count: (Option<i64>, Option<i64>),
    /// The bounds of a size or a duration, in words.
    pub range: Option<String>,
    /// The allowed variants of an enum, if not all of them are.
    pub choices: Option<&'static [&'static str]>,
    pub previous: Option<&'static str>,
    pub is_reloadable: bool,
    pub restart_reason: Option<&'static str>,
    /// What to do instead, if the setting is a list that must not be empty.
    pub empty_list_advice: Option<&'static str>,
}

impl SettingDeclaration {
    pub fn new(name: &'static str, doc: &'static str, is_required: bool) -> Self {
        Self { name, doc, is_required, ..Self::default() }
    }

    pub fn bounded<T: Quantity>(self, bounds: &Bounds<T>) -> Self {
        let count = (bounds.min.as_count(), bounds.max.and_then(T::as_count));
        Self { count, range: count.0.is_none().then(|| bounds.in_words()), ..self }
    }

    /// Allows only the formats that produce JSON.
    pub fn json_formats(self) -> Self {
        Self { choices: Some(&["json", "flat", "debezium", "exact"]), ..self }
    }

    /// Allows only the formats of change events.
    pub fn event_formats(self) -> Self {
        Self { choices: Some(&["exact", "debezium"]), ..self }
    }

    /// Moves the setting in the example.
    pub fn listed_after(self, previous: &'static str) -> Self {
        Self { previous: Some(previous), ..self }
    }

    /// Says that a reload applies the setting. Sections that a reload replaces as a whole do not need this.
    pub fn reloadable(self) -> Self {
        Self { is_reloadable: true, ..self }
    }

    /// Refuses an empty list, for a limit that allows everything by default. Otherwise, removing its last entry would
    /// lift the limit.
    pub fn never_empty(self, advice: &'static str) -> Self {
        Self { empty_list_advice: Some(advice), ..self }
    }

    /// Explains why a reload cannot apply the setting.
    pub fn needs_restart(self, reason: &'static str) -> Self {
        Self { restart_reason: Some(reason), ..self }
    }
}

/// Receives the settings of a struct, in the order of its fields.
pub trait SettingVisitor {
    /// Receives a setting whose field has the type `T`.
    fn visit<T: DeserializeOwned + 'static>(&mut self, setting: SettingDeclaration);
}

impl SettingVisitor for Vec<SettingDeclaration> {
    fn visit<T: DeserializeOwned + 'static>(&mut self, setting: SettingDeclaration) {
        self.push(setting);
    }
}

/// A struct that `settings!` has declared.
pub trait DeclaredSettings {
    /// Passes every setting to a new visitor, and returns it.
    fn declare<V: SettingVisitor + Default>() -> V;

    /// The settings whose values are out of bounds, in the order of the fields.
    fn violations(&self) -> Vec<Violation>;

    /// The value of each setting.
    fn values_mut(&mut self) -> Vec<&mut dyn Any>;

    /// Copies the optional setting `key` from `other`, and returns whether it differed.
    fn copy_setting(&mut self, key: &str, other: &Self) -> bool;
}

/// Returns `; did you mean "x"?` for the closest candidate, or an empty string if none is close.
pub fn did_you_mean<'a>(given: &str, candidates: impl Iterator<Item = &'a str>) -> String {
    let given = given.to_lowercase();
    candidates
        .map(|candidate| (strsim::jaro_winkler(&given, &candidate.to_lowercase()), candidate))
        .filter(|(likeness, _)| *likeness > 0.7)
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map_or_else(String::new, |(_, nearest)| format!("; did you mean {nearest:?}?"))
}

/// The value of a key, or `None` if the key is absent. Unlike `Option<T>`, it accepts a null only if `T` does.
pub struct IfPresent<T>(pub Option<T>);

impl<T> Default for IfPresent<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> From<T> for IfPresent<T> {
    fn from(value: T) -> Self {
        Self(Some(value))
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for IfPresent<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Self::from)
    }
}

/// Declares a struct of settings. The documentation of this module has the syntax.
#[macro_export]
macro_rules! settings {
    (
        $(#[doc = $struct_doc:literal])+
        #[derive($($derive:tt)+)]
        $(#[serde($strictness:ident)] $(#[$marker:ident])?)?
        pub struct $name:ident {
            $(
                #[required]
                $(#[doc = $required_doc:literal])+
                $(#[serde(rename = $key:literal)])?
                pub $required:ident: $required_type:ty,
            )*
            $(
                $(#[doc = $doc:expr])+
                $(#[bounds($bounds:expr)])?
                $(#[setting($($flag:ident $(($argument:expr))?),+)])?
                $(#[serde($($serde:tt)+)])?
                pub $field:ident: $type:ty = $default:expr,
            )+
            $(
                #[other_keys]
                $(#[doc = $other_doc:literal])+
                pub $other:ident: $other_type:ty,
            )?
        }
    ) => {
        $(#[doc = $struct_doc])+
        #[derive($($derive)+)]
        $($(#[$marker])?)?
        #[allow(rustdoc::broken_intra_doc_links, rustdoc::bare_urls, reason = "descriptions are plain text")]
        pub struct $name {
            $(
                $(#[doc = $required_doc])+
                $(#[serde(rename = $key)])?
                pub $required: $required_type,
            )*
            $(
                $(#[doc = $doc])+
                $(#[serde($($serde)+)])?
                pub $field: $type,
            )+
            $(
                $(#[doc = $other_doc])+
                #[serde(flatten)]
                pub $other: $other_type,
            )?
        }

        impl $name {
            /// The required settings, and the defaults for all others.
            pub(crate) fn with_defaults($($required: $required_type),*) -> Self {
                Self { $($required,)* $($field: $default,)+ $($other: Default::default(),)? }
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                // Serde takes a default only as the name of a function in quotes, which this kind of macro cannot
                // build. So a local twin reads the keys that are present, and they replace the defaults. The twin
                // has the same name because serde puts the name in its error messages.
                #[derive(serde::Deserialize)]
                $(#[serde($strictness)])?
                struct $name {
                    $($(#[serde(rename = $key)])? $required: $required_type,)*
                    $(#[serde(default $(, $($serde)+)?)] $field: $crate::settings::IfPresent<$type>,)+
                    $(#[serde(flatten)] $other: $other_type,)?
                }

                let given = <$name as serde::Deserialize>::deserialize(deserializer)?;
                let defaults = Self::with_defaults($(given.$required),*);
                Ok(Self {
                    $($required: defaults.$required,)*
                    $($field: given.$field.0.unwrap_or(defaults.$field),)+
                    $($other: given.$other,)?
                })
            }
        }

        impl $crate::settings::DeclaredSettings for $name {
            fn declare<V: $crate::settings::SettingVisitor + Default>() -> V {
                let (mut visitor, new) = (V::default(), $crate::settings::SettingDeclaration::new);
                $(
                    // The serde name if there is one, otherwise the name of the field.
                    let name = [$($key,)? stringify!($required)][0];
                    visitor.visit::<$required_type>(new(name, concat!($($required_doc, "\n"),+), true));
                )*
                $(
                    let setting = new(stringify!($field), concat!($($doc, "\n"),+), false);
                    visitor.visit::<$type>(setting $(.bounded(&$bounds))? $($(.$flag($($argument)?))+)?);
                )+
                visitor
            }

            fn violations(&self) -> Vec<$crate::settings::bounds::Violation> {
                std::iter::empty()$($(.chain($bounds.check(stringify!($field), self.$field)))?)+.collect()
            }

            fn values_mut(&mut self) -> Vec<&mut dyn std::any::Any> {
                vec![$(&mut self.$required,)* $(&mut self.$field),+]
            }

            // Few structs need this, and an inline function is compiled only where it is called.
            #[inline]
            fn copy_setting(&mut self, key: &str, other: &Self) -> bool {
                $(if key == stringify!($field) && self.$field != other.$field {
                    self.$field.clone_from(&other.$field);
                    return true;
                })+
                false
            }
        }
    };
}

/// The description of a format option that several sinks have. Use it as `#[doc = format_option!(columns)]`.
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
    (tables) => {
        "Rules for single tables of a PostgreSQL source, by SCHEMA.TABLE: `columns`, `exclude_fields`, `mask_fields`. See \
         docs/connect/hidden-columns.md."
    };
    (on_new_column) => {
        "If a table with hidden columns gains another, \"stop\" (default) halts the sink, and \"send\" delivers it."
    };
    (set_op) => {
        "For flat and debezium: the operation of a set, \"u\" (default) or \"c\", which Flink needs."
    };
    (resolved) => {
        "Whether to add resolved marks, which say up to which time all changes have been delivered. Default: false."
    };
}
