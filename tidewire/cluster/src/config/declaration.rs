//! The `settings!` macro, which declares a section of the configuration so that each setting is written once.
//!
//! ```text
//! settings! {
//!     /// One of `[[trees]]`.
//!     #[derive(Clone, Debug, PartialEq, Eq)]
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
//! The macro produces the public struct, its `Serialize` and `Deserialize`, a constructor `with_defaults` that
//! takes the required settings, and an implementation of [`DeclaredSection`].
//!
//! - The first paragraph of a setting's doc comment is its description in `config example`. Further paragraphs
//!   appear only in the API documentation and in the manual, whose tables `tests/reference.rs` generates.
//! - The type of the field decides which TOML values it accepts (`schema/setting_type.rs`).
//! - Required settings come first and have no default. They can have `#[serde(rename = "...")]`.
//! - Every other setting has a default and can have these attributes, in this order: `#[bounds(...)]` with a
//!   [`Bounds`](super::bounds::Bounds), `#[listed_after(other_setting)]` to move it in the example, and
//!   `#[serde(skip_serializing_if = "...")]`.
//! - A last field marked `#[other_keys]` collects the keys that a plugin reads.

use serde::{Deserialize, Deserializer};

use super::Problem;
use super::bounds::Violation;
#[cfg(feature = "server")]
use super::schema::SettingSchema;

/// A struct that was declared with `settings!`.
pub(super) trait DeclaredSection {
    /// The schema of each setting, in the order of the fields.
    #[cfg(feature = "server")]
    fn schema() -> Vec<SettingSchema>;

    /// The settings whose values are out of bounds, in the order of the fields.
    fn violations(&self) -> Vec<Violation>;

    /// Reports the violations under the path of this section, such as `listen` or `trees[0]`.
    fn check_bounds(&self, path: &str, problems: &mut Vec<Problem>) {
        problems.extend(self.violations().into_iter().map(|violation| violation.into_problem(path)));
    }
}

/// The value of a key, or `None` if the key is absent. Unlike `Option<T>`, it accepts a null only if `T` does.
pub(super) struct IfPresent<T>(pub(super) Option<T>);

impl<T> Default for IfPresent<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for IfPresent<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(|value| Self(Some(value)))
    }
}

macro_rules! settings {
    (
        $(#[doc = $struct_doc:literal])+
        #[derive($($derive:ident),+)]
        $(#[serde($strictness:ident)])?
        pub struct $name:ident {
            $(
                #[required]
                $(#[doc = $required_doc:literal])+
                $(#[serde(rename = $key:literal)])?
                pub $required:ident: $required_type:ty,
            )*
            $(
                $(#[doc = $doc:literal])+
                $(#[bounds($bounds:expr)])?
                $(#[listed_after($previous:ident)])?
                $(#[serde(skip_serializing_if = $skip:literal)])?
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
        #[derive($($derive,)+ serde::Serialize)]
        #[allow(rustdoc::broken_intra_doc_links, rustdoc::bare_urls, reason = "descriptions are plain text")]
        pub struct $name {
            $(
                $(#[doc = $required_doc])+
                $(#[serde(rename = $key)])?
                pub $required: $required_type,
            )*
            $(
                $(#[doc = $doc])+
                $(#[serde(skip_serializing_if = $skip)])?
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
            pub(in crate::config) fn with_defaults($($required: $required_type),*) -> Self {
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
                    $(#[serde(default)] $field: crate::config::declaration::IfPresent<$type>,)+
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

        impl crate::config::declaration::DeclaredSection for $name {
            #[cfg(feature = "server")]
            fn schema() -> Vec<crate::config::schema::SettingSchema> {
                use crate::config::schema::SettingSchema;
                vec![
                    $(
                        SettingSchema::of::<$required_type>(
                            // The serde name if there is one, otherwise the name of the field.
                            [$($key,)? stringify!($required)][0],
                            concat!($($required_doc, "\n"),+),
                        )
                        .required(),
                    )*
                    $(
                        SettingSchema::of::<$type>(stringify!($field), concat!($($doc, "\n"),+))
                            $(.bounded(&$bounds))?
                            $(.listed_after(stringify!($previous)))?,
                    )+
                ]
            }

            fn violations(&self) -> Vec<crate::config::bounds::Violation> {
                std::iter::empty()$($(.chain($bounds.check(stringify!($field), self.$field)))?)+.collect()
            }
        }
    };
}

pub(super) use settings;
