//! [`SettingType`]: maps the Rust type of a setting to the TOML values that it accepts.
//!
//! A type that no setting has used before needs one row in the table below.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::de::DeserializeOwned;

use super::ValueKind;
use crate::config::serde_names::{field_names, variant_names};
use crate::config::{
    ByteSize, Compression, Consistency, Delivery, Forward, HumanDuration, MailboxConfig, Merge, OnPoison,
    OnPositionLost, OnStall, Role, SinkStart, TreeRight, ValueStorage,
};

/// A type that a setting can have.
pub(in crate::config) trait SettingType {
    fn kind() -> ValueKind;
}

impl<T: SettingType> SettingType for Option<T> {
    fn kind() -> ValueKind {
        T::kind()
    }
}

impl<T> SettingType for BTreeMap<String, T> {
    fn kind() -> ValueKind {
        ValueKind::Table
    }
}

macro_rules! setting_types {
    ($($($type:ty),+ => $kind:expr;)+) => {
        $($(impl SettingType for $type {
            fn kind() -> ValueKind {
                $kind
            }
        })+)+
    };
}

setting_types! {
    String, PathBuf => ValueKind::Text;
    bool => ValueKind::Bool;
    u16, u32 => ValueKind::Count { min: 0, max: Self::MAX.into() };
    HumanDuration => ValueKind::Duration;
    ByteSize => ValueKind::Size;
    SocketAddr => ValueKind::Address;
    Vec<String>, Vec<PathBuf> => ValueKind::TextList;
    Vec<TreeRight> => flags::<TreeRight>();
    MailboxConfig => ValueKind::Table;
    Forward => ValueKind::BoolOr(&["on_demand"]);
    Role, Merge, Consistency, OnStall, Compression, ValueStorage => choice::<Self>();
    Delivery, SinkStart, OnPoison, OnPositionLost => choice::<Self>();
}

/// The kind of an enum: one of its variants, spelled as serde spells them.
fn choice<T: DeserializeOwned>() -> ValueKind {
    ValueKind::Choice(variant_names::<T>().expect("the type is an enum that derives `Deserialize`"))
}

/// The kind of a list of structs whose first field is a name and whose other fields are booleans.
fn flags<T: DeserializeOwned>() -> ValueKind {
    let fields = field_names::<T>().and_then(<[_]>::split_first);
    let (name, flags) = fields.expect("the type is a struct that derives `Deserialize`");
    ValueKind::Flags(name, flags)
}
