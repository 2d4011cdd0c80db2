//! The endpoint that lists the keys of a tree in pages.

use axum::http::HeaderMap;
use axum::http::header::ETAG;
use axum::response::Response;
use bytes::Bytes;
use tidewire_core::error::Error;
use tidewire_core::tree::Tree;
use tokio::sync::OwnedSemaphorePermit;

use crate::api::Api;
use crate::conditions::{is_known, not_modified, tag_of_page};
use crate::failure::invalid;
use crate::json::{json_body, page_json};
use crate::query::Query;

const PARAMETERS: [&str; 5] = ["prefix", "prefix_base64", "after", "after_base64", "limit"];
/// The default number of entries in a page.
const DEFAULT_LIMIT: usize = 100;
/// Most entries of a page.
const MAX_LIMIT: usize = 10_000;
/// A page ends early at this many bytes of keys and values: it is built in memory, and writes wait while the rows are
/// copied out of the state.
pub(super) const PAGE_BYTES: usize = 2 * 1024 * 1024;

impl Api {
    pub(crate) async fn scan(
        &self,
        tree: Tree,
        headers: &HeaderMap,
        raw: Option<&str>,
    ) -> Result<Response, Error> {
        let mut query = Query::parse(raw, &PARAMETERS)?;
        let prefix = query.take_bytes("prefix", "prefix_base64")?.unwrap_or_default();
        let after = query.take_bytes("after", "after_base64")?;
        let limit = take_limit(&mut query)?;
        self.await_token(&tree, headers).await?;
        let asked = headers.clone();
        let salvages = crate::incomplete::allows_incomplete(headers);
        if !salvages {
            // A scan that waits must not hold up those of other trees.
            tree.admit(tidewire_core::tree::Access::Read).await?;
        }
        let _turn = self.paging.acquire().await.expect("it is never closed");
        let (after, limits) = (after.as_deref(), (limit, PAGE_BYTES));
        let (page, types) = match salvages {
            true => tree.salvage_page(&prefix, after, limits).await?,
            false => tree.fetch_typed_page(&prefix, after, limits).await?,
        };
        let encode = move || {
            let tag = tag_of_page(&page, &types);
            let is_known = is_known(&asked, &tag);
            (tag, if is_known { None } else { Some(page_json(&tree, &page, &types)) })
        };
        let (tag, page) = self.tasks.blocking(encode).await?;
        let Some(page) = page else { return Ok(not_modified(tag)) };
        let mut response = self.page_response(page)?;
        response.headers_mut().insert(ETAG, tag);
        Ok(response)
    }

    /// Responds with a page in JSON, which counts against the budget for pages until the client has read it.
    pub(super) fn page_response(&self, page: Box<[u8]>) -> Result<Response, Error> {
        let held = self.hold_page(page.len())?;
        Ok(json_body(Bytes::from_owner(WaitingPage { page, _held: held })))
    }
}

/// Returns the prefix that the query of a scan selects. It is empty if there is none, or if the query is invalid.
pub(crate) fn scanned_prefix(raw: Option<&str>) -> Vec<u8> {
    let prefix =
        Query::parse(raw, &PARAMETERS).and_then(|mut query| query.take_bytes("prefix", "prefix_base64"));
    prefix.ok().flatten().unwrap_or_default()
}

/// Takes the size of a page from the query.
pub(super) fn take_limit(query: &mut Query) -> Result<usize, Error> {
    match query.take_text("limit")?.map(|text| text.parse()) {
        None => Ok(DEFAULT_LIMIT),
        Some(Ok(limit)) if (1..=MAX_LIMIT).contains(&limit) => Ok(limit),
        Some(_) => Err(invalid(format!("limit must be a number from 1 to {MAX_LIMIT}"))),
    }
}

/// A page that holds its share of the budget until the client has read it.
struct WaitingPage {
    page: Box<[u8]>,
    _held: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for WaitingPage {
    fn as_ref(&self) -> &[u8] {
        &self.page
    }
}
