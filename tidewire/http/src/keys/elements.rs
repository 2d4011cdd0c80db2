//! The endpoint that reads a merged value: the elements of a collection, or each site's total of a counter.

use axum::http::HeaderMap;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use serde_json::{Map, Value, json};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::{
    Collection, Element, ElementRef, KeyInfo, Transaction, Tree, ValueType, is_name_digest, item_name,
    stored_name,
};

use super::scan::{PAGE_BYTES, take_limit};
use crate::api::Api;
use crate::failure::invalid;
use crate::json::insert_bytes;
use crate::query::Query;

const PARAMETERS: [&str; 7] = ["after", "limit", "reverse", "element", "element_base64", "key", "key_base64"];

/// What a request asks for.
struct ElementsRequest {
    key: Bytes,
    /// The name of the only element to return.
    element: Option<Vec<u8>>,
    after: Option<ElementCursor>,
    limit: usize,
    reverse: bool,
}

/// The last element of a page. The next page starts after it, even if it has been removed in the meantime.
struct ElementCursor {
    /// The first two bytes of the name of the collection's type.
    type_tag: [u8; 2],
    score: f64,
    /// The name, or its digest if it is too long for a URL.
    name: Vec<u8>,
}

impl ElementCursor {
    fn tag_of(value_type: ValueType) -> [u8; 2] {
        let name = value_type.name().as_bytes();
        [name[0], name[1]]
    }

    fn encode(key: &[u8], value_type: ValueType, last: &Element) -> String {
        let score = last.score.unwrap_or_default().to_be_bytes();
        URL_SAFE_NO_PAD
            .encode([&Self::tag_of(value_type)[..], &score[..], &stored_name(key, &last.name)[..]].concat())
    }

    fn decode(text: &[u8]) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (type_tag, rest) = bytes.split_first_chunk::<2>()?;
        let (score, name) = rest.split_first_chunk::<8>()?;
        Some(Self { type_tag: *type_tag, score: f64::from_be_bytes(*score), name: name.to_vec() })
    }
}

impl ElementsRequest {
    /// Parses the query. It names the key unless the path does.
    fn parse(key: Option<Bytes>, raw: Option<&str>) -> Result<Self, Error> {
        let mut query = Query::parse(raw, if key.is_some() { &PARAMETERS[..5] } else { &PARAMETERS[..] })?;
        let key = key.or(query.take_bytes("key", "key_base64")?.map(Bytes::from));
        let key =
            key.ok_or_else(|| invalid("key is missing; put it in the path, or set key or key_base64"))?;
        Tree::check_key(&key)?;
        let element = query.take_bytes("element", "element_base64")?;
        let after = query.take("after").filter(|after| !after.is_empty());
        if element.is_some() && after.is_some() {
            return Err(invalid("element and after cannot be used together"));
        }
        let after = after.map(|after| ElementCursor::decode(&after).ok_or_else(wrong_cursor)).transpose()?;
        Ok(Self { key, element, after, limit: take_limit(&mut query)?, reverse: query.take_flag("reverse")? })
    }

    /// Reads the response and its elements under one lock. For a set or a map, `named` is the page in the order of
    /// names, and `named_type` the type that the key had before that page was read.
    fn read(
        &self,
        view: &Transaction<'_>,
        (named_type, named): (ValueType, Vec<Element>),
    ) -> Result<(Value, Vec<Element>), Error> {
        let info = view.info(&self.key).ok_or_else(no_such_key)?;
        let value_type = info.value_type;
        if value_type != named_type {
            return Err(Error::new(ErrorKind::Conflict, "the key changed its type while it was read; retry"));
        }
        let mut page = json!({"type": value_type.name(), "count": info.count, "next": null});
        if info.is_redis_stream {
            page["redis_stream"] = true.into();
        }
        if let Some(deadline_ms) = info.deadline_ms {
            page["deadline_ms"] = deadline_ms.to_string().into();
        }
        if value_type == ValueType::Counter {
            page["value"] =
                String::from_utf8_lossy(&view.get(&self.key)?.unwrap_or_default()).into_owned().into();
            return Ok((page, Vec::new()));
        }
        let collection = view.collection(&self.key, value_type)?;
        let (elements, more) = match &self.element {
            Some(name) => {
                let item = item_name(name).filter(|_| value_type == ValueType::List);
                let name = item.as_ref().map_or(&name[..], |item| &item[..]);
                let absent = || Error::new(ErrorKind::NotFound, "the key has no such element");
                (vec![collection.get(name).ok_or_else(absent)?.to_element()], false)
            }
            None if is_ranked(value_type) => self.ranked_page(collection),
            None => self.take_page(&mut named.into_iter()),
        };
        if let Some(last) = elements.last().filter(|_| more) {
            page["next"] = ElementCursor::encode(&self.key, value_type, last).into();
        }
        Ok((page, elements))
    }

    /// Refuses a request that does not fit the key's type.
    fn check(&self, info: &KeyInfo) -> Result<(), Error> {
        let name = info.value_type.name();
        let conflict = |message: String| Err(Error::new(ErrorKind::Conflict, message));
        if info.value_type == ValueType::Plain || self.element.is_some() && !info.value_type.is_collection() {
            return conflict(format!("the key holds a value of type {name}, which has no elements"));
        }
        if self.reverse && !is_ranked(info.value_type) {
            return conflict(format!(
                "the key holds a {name}; reverse applies only to sorted sets and lists"
            ));
        }
        match &self.after {
            Some(after) if after.type_tag != ElementCursor::tag_of(info.value_type) => Err(wrong_cursor()),
            _ => Ok(()),
        }
    }

    /// Reads a page of a sorted set or a list.
    fn ranked_page(&self, collection: Collection<'_>) -> (Vec<Element>, bool) {
        let mut ranks = 0..collection.len();
        if let Some(after) = &self.after {
            // Both types are ordered by score and then by name, because all items of a list have the score 0.
            let name = collection.get(&after.name).map_or(&after.name[..], |found| found.name());
            let cursor = (after.score, name);
            let is_before = |element: ElementRef<'_>| {
                let place = (element.score(), element.name());
                if is_name_digest(name) && place.0 == cursor.0 {
                    // The place of a removed long member is unknown. Repeating members is safer than skipping them.
                    return self.reverse;
                }
                place < cursor || !self.reverse && place == cursor
            };
            let (mut low, mut high) = (0, collection.len());
            while low < high {
                let middle = usize::midpoint(low, high);
                if collection.at(middle).is_some_and(is_before) {
                    low = middle + 1;
                } else {
                    high = middle;
                }
            }
            ranks = if self.reverse { 0..low } else { low..collection.len() };
        }
        let mut elements = collection.range(ranks).map(ElementRef::to_element);
        if self.reverse { self.take_page(&mut elements.rev()) } else { self.take_page(&mut elements) }
    }

    /// Takes elements until the page is full. Also returns whether more may follow.
    fn take_page(&self, elements: &mut dyn Iterator<Item = Element>) -> (Vec<Element>, bool) {
        let (mut page, mut bytes) = (Vec::new(), 0);
        for element in elements {
            if page.len() == self.limit {
                return (page, true);
            }
            bytes += element.name.len() + element.value.len();
            page.push(element);
            if bytes >= PAGE_BYTES {
                return (page, true);
            }
        }
        (page, false)
    }
}

impl Api {
    pub(crate) async fn elements(
        &self,
        tree: Tree,
        key: Option<Bytes>,
        (headers, query): (&HeaderMap, Option<&str>),
    ) -> Result<Response, Error> {
        let request = ElementsRequest::parse(key, query)?;
        self.await_token(&tree, headers).await?;
        let _turn = self.paging.acquire().await.expect("it is never closed");
        let info = tree
            .fetch_view(|view| view.check_covers(&request.key).map(|()| view.info(&request.key)))
            .await??
            .ok_or_else(no_such_key)?;
        request.check(&info)?;
        let mut named = Vec::new();
        if matches!(info.value_type, ValueType::Set | ValueType::Map) && request.element.is_none() {
            // The library's pages hold more bytes than ours, and one more element shows whether another page follows.
            let after = request.after.as_ref().map(|after| &after.name[..]);
            named = tree.elements(&request.key, after, request.limit + 1).await?;
        }
        let is_counter = info.value_type == ValueType::Counter;
        let mut totals = if is_counter { tree.site_totals(&request.key).await? } else { Vec::new() };
        let encode = move || {
            let (mut page, elements) =
                tree.try_view(|view| request.read(view, (info.value_type, named)))??;
            page["elements"] =
                elements.iter().map(|element| element_json(info.value_type, element)).collect();
            if is_counter {
                totals.sort_by(|left, right| left.0.cmp(&right.0));
                let totals =
                    totals.iter().map(|(site, total)| json!({"site": site, "total": total.to_string()}));
                page["totals"] = totals.collect();
            }
            Ok::<_, Error>(page.to_string().into_bytes())
        };
        self.page_response(self.tasks.blocking(encode).await??.into())
    }
}

/// Returns whether the elements of this type have an order other than that of their names.
fn is_ranked(value_type: ValueType) -> bool {
    matches!(value_type, ValueType::SortedSet | ValueType::List)
}

fn element_json(value_type: ValueType, element: &Element) -> Value {
    let mut json = Map::new();
    if value_type == ValueType::List {
        // Changes and dumps identify an item by the same ID.
        let digits = element.name.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
        let id: String = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
        json.insert("element".to_owned(), id.into());
    } else {
        insert_bytes(&mut json, "element", &element.name);
    }
    if matches!(value_type, ValueType::Map | ValueType::List) {
        insert_bytes(&mut json, "value", &element.value);
    }
    if let Some(score) = element.score {
        json.insert("score".to_owned(), score.to_string().into());
    }
    Value::Object(json)
}

fn no_such_key() -> Error {
    Error::new(ErrorKind::NotFound, "no such key")
}

fn wrong_cursor() -> Error {
    invalid("after must be the next field of an earlier page of this key")
}
