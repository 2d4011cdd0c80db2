//! Sends admin commands as their declarations describe them.

use std::io::Write;
use std::marker::PhantomData;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;
use tidewire_cluster::admin::{AdminRequest, Arguments, Endpoint, HasSchema, Location, Method, Schema};
use tidewire_cluster::terminal::{CommandFailure, on_one_line};
use ureq::RequestBuilder;

use super::{Client, Connection, encode};

/// How long to wait for the response to a slow command. A repair scans a tree on two sites and then writes a snapshot.
const SLOW_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The successful response to an admin command.
pub(crate) struct Reply<'a, T> {
    client: &'a Client,
    /// The response as the server sent it. `--json` prints this, so that it includes the fields of newer servers.
    pub(crate) json: Value,
    response: PhantomData<T>,
}

impl<T: DeserializeOwned + HasSchema> Reply<'_, T> {
    /// Returns the response as its declared type.
    pub(crate) fn parse(&self) -> Result<T, CommandFailure> {
        T::deserialize(&self.json).map_err(|error| self.client.not_understood(&error))
    }

    /// Returns the JSON of the response's first field. For a command that lists something, that is the list.
    pub(crate) fn json_list(&self) -> &Value {
        match T::SCHEMA {
            Schema::Object(_, [list, ..]) => &self.json[list.name()],
            _ => &self.json,
        }
    }
}

impl Client {
    /// Sends an admin command.
    pub(crate) fn call<R: AdminRequest>(
        &self,
        request: &R,
    ) -> Result<Reply<'_, R::Response>, CommandFailure> {
        let json = self.call_endpoint(R::ENDPOINT, &request.arguments())?;
        Ok(Reply { client: self, json, response: PhantomData })
    }

    fn call_endpoint(&self, endpoint: &Endpoint, arguments: &Arguments) -> Result<Value, CommandFailure> {
        let (url, body) = self.url_and_body(endpoint, arguments);
        let response = match endpoint.method {
            Method::Get => self.prepared(self.agent.get(url), endpoint).call(),
            Method::Delete => self.prepared(self.agent.delete(url), endpoint).call(),
            Method::Post => {
                let request = self.prepared(self.agent.post(url), endpoint);
                match body {
                    Some(body) => request.header("Content-Type", "application/json").send(body),
                    None => request.send(Vec::<u8>::new()),
                }
            }
        };
        let body = self.body(&mut self.answer(response)?)?;
        serde_json::from_slice(&body).map_err(|error| self.not_understood(&error))
    }

    fn url_and_body<'a>(&self, endpoint: &Endpoint, arguments: &'a Arguments) -> (String, Option<&'a [u8]>) {
        let (mut path, mut query, mut body) = (endpoint.path.to_owned(), Vec::new(), None);
        for (parameter, value) in endpoint.parameters.iter().zip(arguments) {
            let Some(value) = value.as_deref() else { continue };
            match parameter.location {
                // An encoded value has no braces, so it cannot be mistaken for a later placeholder.
                Location::Path => path = path.replace(&format!("{{{}}}", parameter.name), &encode(value)),
                Location::Query => query.push((parameter.name, value)),
                Location::Body => body = Some(value),
            }
        }
        (self.query_url(&path, &query), body)
    }

    fn prepared<B>(&self, request: RequestBuilder<B>, endpoint: &Endpoint) -> RequestBuilder<B> {
        let request = self.authorized(request);
        if endpoint.is_slow() {
            return request.config().timeout_per_read(Some(SLOW_RESPONSE_TIMEOUT)).build();
        }
        request
    }
}

impl Connection {
    /// Sends an admin command. Prints its response as JSON, or else the line that `describe` builds from it.
    pub(crate) fn run<R: AdminRequest<Response: Default>>(
        &self,
        request: &R,
        out: &mut dyn Write,
        describe: impl FnOnce(R::Response) -> String,
    ) -> Result<(), CommandFailure> {
        let client = Client::new(self)?;
        let reply = client.call(request)?;
        if self.json {
            writeln!(out, "{}", reply.json)?;
        } else {
            // The command has succeeded, so a response that cannot be parsed must not turn it into a failure.
            writeln!(out, "{}", on_one_line(&describe(reply.parse().unwrap_or_default())))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidewire_cluster::admin::dead_letters::ReplaySinkDeadLetter;
    use tidewire_cluster::admin::trees::{DeleteTree, SetTree, TreeList};

    use super::*;

    fn client() -> Client {
        let url = "http://127.0.0.1:1".to_owned();
        Client::new(&Connection { url: Some(url), ..Connection::default() }).expect("an address")
    }

    fn sent<R: AdminRequest>(request: &R) -> (String, Option<Vec<u8>>) {
        let arguments = request.arguments();
        let (url, body) = client().url_and_body(R::ENDPOINT, &arguments);
        (url.replace("http://127.0.0.1:1", ""), body.map(Vec::from))
    }

    #[test]
    fn each_field_of_a_request_is_encoded_in_its_declared_place() {
        let [sink, origin, partition, offset] = ["{origin}/..", "eu-west", "3", "17"].map(str::to_owned);
        let replay = ReplaySinkDeadLetter { sink, origin, partition, offset, tree: Some("a&b".into()) };
        let url = "/v1/admin/dead-letters/%7Borigin%7D%2F%2E%2E/eu-west/3/17/replay?tree=a%26b";
        assert_eq!(sent(&replay), (url.into(), None));
        let set = SetTree { tree: "t".into(), force: true, settings: [("a".into(), json!("1"))].into() };
        assert_eq!(sent(&set), ("/v1/admin/trees/t/set?force=true".into(), Some(br#"{"a":"1"}"#.into())));
        assert_eq!(sent(&DeleteTree { tree: "t".into(), force: false }), ("/v1/admin/trees/t".into(), None));
    }

    #[test]
    fn a_reply_keeps_the_fields_of_a_newer_server() {
        let trees = json!([{"name": "t", "source": "kept", "open": true, "settings": null, "new": 1}]);
        let (client, json) = (client(), json!({"trees": trees, "also_new": 2}));
        let reply = Reply::<TreeList> { client: &client, json, response: PhantomData };
        assert_eq!(reply.json_list(), &trees);
        assert_eq!(reply.parse().expect("a list").trees[0].name, "t");
    }
}
