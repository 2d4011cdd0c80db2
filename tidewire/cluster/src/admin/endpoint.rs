//! [`Endpoint`], the description of one admin command, and the macro that declares commands.

use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tidewire_core::error::Error;

use super::parameter::Decoder;
use super::{Arguments, HasSchema, Location, Parameter, Schema};
use crate::cluster::Cluster;
use crate::config::Role;

/// The JSON response of a valid request. The command does nothing until this is awaited.
pub type PendingResponse<'a> = BoxFuture<'a, Result<Value, Error>>;

/// The request method of an admin command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// `GET`, and therefore also `HEAD`.
    Get,
    /// `POST`.
    Post,
    /// `DELETE`.
    Delete,
}

impl Method {
    /// Returns the name that a request uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Delete => "DELETE",
        }
    }
}

/// Everything that servers and clients know about one admin command.
#[derive(Debug)]
#[non_exhaustive]
pub struct Endpoint {
    /// The name of the request type. OpenAPI derives the operation ID from it, so it must not change.
    pub name: &'static str,
    /// The lines of the doc comment. The first is the summary.
    pub docs: &'static [&'static str],
    /// The request method.
    pub method: Method,
    /// The path, with `{name}` in place of each path parameter.
    pub path: &'static str,
    /// The role that a token needs.
    pub role: Role,
    /// The parameters, in the order of the request type's fields.
    pub parameters: &'static [Parameter],
    /// The schema of a successful response.
    pub response: Schema,
    /// What a successful response means.
    pub response_description: &'static str,
    /// The ways in which the command differs from most others.
    pub(super) flags: &'static [Flag],
    /// Decodes the fields of the request type, and prepares the call of the cluster.
    pub(super) prepare: for<'a> fn(&'a Cluster, &mut Decoder) -> Result<PendingResponse<'a>, Error>,
}

/// A way in which a command differs from most others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flag {
    /// The command concerns only the open tree in its path. A token that is limited to that tree may use it, and a
    /// node forwards it to the cluster that has the tree.
    TreeScoped,
    /// The response can take minutes.
    Slow,
    /// An empty JSON body, such as `{}`, is ignored instead of refused.
    IgnoresBody,
    /// The fixed segments of the path do not match if they are percent-encoded.
    ExactPath,
}

impl Endpoint {
    /// Validates the arguments of a request, and returns the future that runs the command on a site.
    ///
    /// # Errors
    /// Returns `Invalid` if an argument is missing or malformed, and `TooLarge` for a key that is too long.
    pub fn call<'a>(&self, site: &'a Cluster, arguments: Arguments) -> Result<PendingResponse<'a>, Error> {
        (self.prepare)(site, &mut Decoder::new(self.parameters, arguments))
    }

    /// Returns the parameters at one location of the request.
    pub fn parameters_in(&self, location: Location) -> impl Iterator<Item = &'static Parameter> + use<> {
        self.parameters.iter().filter(move |parameter| parameter.location == location)
    }

    /// Returns whether a client must be prepared to wait minutes for the response.
    pub fn is_slow(&self) -> bool {
        self.flags.contains(&Flag::Slow)
    }

    /// Returns whether the server accepts an empty JSON body, such as `{}`, although the command takes none.
    pub fn ignores_body(&self) -> bool {
        self.flags.contains(&Flag::IgnoresBody)
    }
}

/// The request type of an admin command.
pub trait AdminRequest {
    /// The body of a successful response.
    type Response: Serialize + DeserializeOwned + HasSchema;

    /// The description of the command.
    const ENDPOINT: &'static Endpoint;

    /// Encodes the fields of the request.
    fn arguments(&self) -> Arguments;
}

/// Declares the commands of one family: a request type for each, and the list `ENDPOINTS` for the table.
///
/// ```text
/// /// Summary
/// ///
/// /// Further description.
/// RequestType: Method "/path/{field}", Role, Flag, Flag {
///     field: Type = PARAMETER,
/// } -> ResponseType, "What the response means."
/// let parsed = parse(&field)?;
/// => |site| site.method(parsed).await?;
/// ```
///
/// The optional `let` lines validate the request before anything runs. The last expression builds the response from
/// the fields and the `Cluster`.
macro_rules! commands {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident: $method:ident $path:literal, $role:ident $(, $flag:ident)* {
            $($field:ident: $type:ty = $parameter:expr,)*
        } -> $response:ty, $response_description:literal
        $(let $parsed:ident = $parse:expr;)*
        => |$site:ident| $call:expr;
    )+) => {
        pub(super) const ENDPOINTS: &[&$crate::admin::Endpoint] =
            &[$(<$name as $crate::admin::AdminRequest>::ENDPOINT),+];

        $(
            $(#[doc = $doc])+
            #[derive(Clone, Debug)]
            pub struct $name {$(
                #[doc = concat!("The parameter `", stringify!($field), "`.")]
                pub $field: $type,
            )*}

            impl $name {
                // Unlike a closure in the constant, a function is not compiled again by each crate that names the command.
                #[inline(never)]
                fn prepare<'a>(
                    $site: &'a $crate::Cluster,
                    _decoder: &mut $crate::admin::parameter::Decoder,
                ) -> Result<$crate::admin::PendingResponse<'a>, $crate::Error> {
                    $(let $field: $type = _decoder.next_field()?;)*
                    $(let $parsed = $parse;)*
                    Ok(Box::pin(async move {
                        let response: $response = $call;
                        Ok(serde_json::json!(response))
                    }))
                }
            }

            impl $crate::admin::AdminRequest for $name {
                type Response = $response;

                const ENDPOINT: &'static $crate::admin::Endpoint = &$crate::admin::Endpoint {
                    name: stringify!($name),
                    docs: &[$($doc),+],
                    method: $crate::admin::Method::$method,
                    path: $path,
                    role: $crate::config::Role::$role,
                    parameters: &[$($parameter.for_field::<$type>(stringify!($field))),*],
                    response: <$response as $crate::admin::HasSchema>::SCHEMA,
                    response_description: $response_description,
                    flags: &[$($crate::admin::endpoint::Flag::$flag),*],
                    prepare: $name::prepare,
                };

                fn arguments(&self) -> $crate::admin::Arguments {
                    vec![$($crate::admin::parameter::Argument::encode(&self.$field)),*]
                }
            }
        )+
    };
}
pub(super) use commands;
