//! Builds or changes the settings of a tree from an admin command.

use std::collections::BTreeMap;

use serde_json::Value;

use super::changes::with_settings;
use crate::config::schema::{SectionSchema, SettingSchema};
use crate::config::{ConfigError, Problem, TreeConfig};

/// Builds a new tree from an admin command. `name` is required, and other keys have defaults.
///
/// # Errors
/// Fails if the name is missing, or if a key is unknown or has an invalid value.
pub fn tree_of(mut given: BTreeMap<String, Value>) -> Result<TreeConfig, ConfigError> {
    let Some(Value::String(name)) = given.remove("name") else {
        return Err(Problem::new("name", "is missing; name the tree").into());
    };
    tree_with(&TreeConfig::new(name), given)
}

/// Returns a copy of `tree` with the `given` changes applied. A value may be a string in the form that environment
/// variables use. Null or an empty string restores the default.
///
/// # Errors
/// Returns one problem for each key that is unknown or has an invalid value.
pub(crate) fn tree_with(
    tree: &TreeConfig,
    given: BTreeMap<String, Value>,
) -> Result<TreeConfig, ConfigError> {
    let keys = SectionSchema::named("trees").map_or(&[][..], |section| &section.keys);
    let keys: Vec<&SettingSchema> = keys.iter().filter(|key| key.name != "name").collect();
    with_settings(tree, &keys, given)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(given: &Value) -> BTreeMap<String, Value> {
        given.as_object().expect("an object").clone().into_iter().collect()
    }

    fn with(given: &Value) -> Result<TreeConfig, ConfigError> {
        tree_of(object(given))
    }

    #[test]
    fn values_are_texts_or_what_they_stand_for() {
        let texts = json!({"name": "t", "partitions": "4", "interest": "eu/, us/", "wal_retention": "2d"});
        let plain = json!({"name": "t", "partitions": 4, "interest": ["eu/", "us/"], "wal_retention": "48h"});
        let tree = with(&texts).expect("valid");
        assert_eq!(tree, with(&plain).expect("valid"));
        assert_eq!((tree.partitions, tree.interest.len()), (4, 2));
        let back = json!({"wal_retention": null, "interest": ""});
        let back = tree_with(&tree, object(&back)).expect("valid");
        assert_eq!(back, TreeConfig { partitions: 4, ..TreeConfig::new("t") });
    }

    #[test]
    fn each_mistake_is_named() {
        let error = with(&json!({"name": "t", "wal_retentoin": "2d", "partitions": "x", "merge": "lwv"}));
        let error = error.expect_err("wrong").to_string();
        for message in ["did you mean \"wal_retention\"", "partitions", "did you mean \"lww\""] {
            assert!(error.contains(message), "{error}");
        }
        assert!(with(&json!({"partitions": 4})).expect_err("nameless").to_string().contains("name the tree"));
    }
}
