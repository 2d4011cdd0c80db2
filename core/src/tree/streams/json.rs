//! Keeps JSON streams readable. Readers get their items as the elements of one JSON array, so a single item that is not
//! JSON would spoil every response that contains it.

use bytes::Bytes;

use super::handle::StreamOptions;
use crate::error::{Error, ErrorKind};
use crate::tree::formats::json::{is_json, quoted};

/// Checks that each item is one JSON value, if `options` are those of a JSON stream.
pub(super) fn check_items<'i>(
    path: &str,
    options: &StreamOptions,
    items: impl IntoIterator<Item = &'i [u8]>,
) -> Result<(), Error> {
    if !has_json_type(options) {
        return Ok(());
    }
    for item in items {
        if !is_json(item) {
            let message = format!(
                "the stream {path:?} has the content type application/json, but an item is not valid JSON; \
                 append one JSON value, and put text in double quotes"
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
    }
    Ok(())
}

fn has_json_type(options: &StreamOptions) -> bool {
    let media_type = options.content_type.split(';').next().unwrap_or_default();
    media_type.trim().eq_ignore_ascii_case("application/json")
}

/// Converts an item of another stream for a stream with these options. In a JSON stream, other text becomes a string.
pub(super) fn fit_item(options: &StreamOptions, item: Bytes) -> Bytes {
    match std::str::from_utf8(&item) {
        Ok(text) if has_json_type(options) && !is_json(&item) => quoted(text).into(),
        _ => item,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{items, opened};
    use super::super::{Append, Fork, ForkPart, StreamStart};
    use super::*;
    use crate::tree::Batch;

    #[tokio::test(start_paused = true)]
    async fn no_kind_of_write_puts_text_into_a_json_stream() {
        let (_site, _disk, tree) = opened(1).await;
        let options =
            StreamOptions { content_type: "Application/JSON; charset=utf-8".into(), ..Default::default() };
        let of = |item: &'static [u8]| Append { items: vec![item.into()], ..Append::default() };
        let stream = tree.stream("s");
        stream.create(options.clone(), of(b"[1]")).await.expect("created");
        for text in [&b"paid"[..], b"", b"1,2", b"1 2", b"{\"a\":", b"\"\xff\""] {
            let mut batch = Batch::new();
            batch.put("key", "value").append("s", "2").append("s", text);
            let results = [
                tree.commit(batch).await.map(drop),
                stream.append(text).await.map(drop),
                stream.write_here(of(text)).await.map(drop),
                stream.fork("fork", Fork { items: vec![text.into()], ..Fork::default() }).await.map(drop),
                tree.stream("new").create(options.clone(), of(text)).await.map(drop),
            ];
            assert_eq!(
                results.map(|result| result.map_err(|error| error.kind())),
                [Err(ErrorKind::Invalid); 5],
                "{text:?}"
            );
        }
        let half = Fork { from: StreamStart::Beginning, part: ForkPart::Bytes(2), ..Fork::default() };
        assert_eq!(stream.fork("fork", half).await.expect_err("half an item").kind(), ErrorKind::Invalid);
        stream.append("\"paid\"\n").await.expect("a string is JSON");
        assert_eq!((items(&tree, "s").len(), tree.get("key")), (2, None));
    }
}
