//! What the runtime stores for sources: a position, the marks of tracked keys, an owner and a pause.
//!
//! The built-in sources need a broker or a database, so this scenario embeds a site with a source of its own.

use std::time::Duration;

use serde_json::{Value, json};
use tidewire::plugin::{Source, SourceBatch, SourceContext, SourceError, SourceSettings, async_trait};
use tidewire::{Cluster, ClusterId};

use super::site::select;
use super::{Workspace, assert_facts};

const TREE: &str = "orders";
/// One source runs only on this site. The other has an owner, and is paused in the recording.
const SOURCES: [&str; 2] = ["local", "owned"];

/// Writes the keys `NAME/1` to `NAME/last`. Its position is the last number that it has written.
struct Numbers {
    last: u32,
}

#[async_trait]
impl Source for Numbers {
    fn kind(&self) -> &str {
        "numbers"
    }

    async fn run(&self, context: &mut SourceContext) -> Result<(), SourceError> {
        let position = context.position().map(|position| String::from_utf8_lossy(&position).parse());
        let written: u32 = position.map_or(0, |number| number.expect("a number"));
        let name = context.name().to_owned();
        for number in written + 1..=self.last {
            // Each value says whether the source recognizes the previous key as its own.
            let previous = context.get(format!("{name}/{}", number - 1).as_bytes()).await?;
            let value = if previous.is_some_and(|value| value.is_own) { "follows" } else { "starts" };
            let mut batch = SourceBatch::new();
            batch.put_tracked(format!("{name}/{number}"), value).set_position(number.to_string());
            context.write(batch).await?;
        }
        std::future::pending().await
    }
}

/// Opens the site with both sources, runs `work`, and shuts the site down.
fn with_site<T>(workspace: &Workspace, last: u32, work: impl AsyncFnOnce(&Cluster) -> T) -> T {
    workspace.embed(async |cluster: &Cluster| {
        for (name, owner) in SOURCES.into_iter().zip([None, Some(ClusterId::new("eu").expect("an ID"))]) {
            let mut settings = SourceSettings::default();
            settings.owner = owner;
            cluster.add_source_with(TREE, name, Numbers { last }, settings).await.expect("a source");
        }
        work(cluster).await
    })
}

async fn await_key(cluster: &Cluster, key: &str) {
    let tree = cluster.tree(TREE).await.expect("a tree");
    while tree.get(key).is_none() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The value and the version of each key.
async fn rows(cluster: &Cluster) -> Value {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let rows = cluster.tree(TREE).await.expect("a tree").scan(b"", None, usize::MAX);
    rows.iter().map(|row| (text(&row.key), json!([text(&row.value), row.version.hlc.to_string()]))).collect()
}

fn owned_source(cluster: &Cluster) -> Value {
    let status = cluster.sources().into_iter().find(|source| source.name == "owned");
    select(&json!(status.expect("it is listed")), &["state", "owner", "owner_epoch"])
}

async fn await_pause(cluster: &Cluster) {
    while owned_source(cluster)["state"] != "paused" {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub(super) fn write(workspace: &Workspace) -> Value {
    with_site(workspace, 3, async |cluster| {
        await_key(cluster, "local/3").await;
        await_key(cluster, "owned/3").await;
        cluster.pause_source(TREE, "owned").await.expect("paused");
        await_pause(cluster).await;
        json!({"rows": rows(cluster).await, "owned": owned_source(cluster)})
    })
}

pub(super) fn resume(workspace: &Workspace, facts: &Value) {
    with_site(workspace, 5, async |cluster| {
        await_key(cluster, "local/5").await;
        await_pause(cluster).await;
        assert_facts("the paused source", &owned_source(cluster), &facts["owned"]);
        assert!(rows(cluster).await["owned/4"].is_null(), "the paused source has written");
        cluster.resume_source(TREE, "owned").await.expect("resumed");
        await_key(cluster, "owned/5").await;

        // A source that had lost its position would have given the old keys new versions.
        let rows = rows(cluster).await;
        assert_facts("rows", &rows, &facts["rows"]);
        for name in SOURCES {
            assert_eq!(rows[format!("{name}/4")][0], "follows", "{name} recognizes its recorded keys");
        }
    });
}
