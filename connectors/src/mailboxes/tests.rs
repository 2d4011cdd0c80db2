//! Tests of the built-in mailboxes.
#![expect(clippy::disallowed_methods, reason = "plays the tool that copies a folder")]

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::id::TreeName;
use tidewire_mailbox::{Channel, MAX_MESSAGE_BYTES, Mailbox, MessageId, mailbox_conformance};
use tidewire_site::store::MemStore;

use super::{DirMailbox, StoreMailbox};

const ID: MessageId = MessageId { series: 1, number: 1 };

fn channel() -> Channel {
    Channel::bundles(&TreeName::new("t").unwrap())
}

#[tokio::test]
async fn a_directory_conforms() {
    let dir = tempfile::tempdir().unwrap();
    mailbox_conformance(|| DirMailbox::new(dir.path())).await;
}

#[tokio::test]
async fn a_store_conforms_and_keeps_its_mailboxes_apart() {
    let store = Arc::new(MemStore::new());
    for name in ["eu-us", "eu", "eu/us"] {
        mailbox_conformance(|| StoreMailbox::new(store.clone(), name).unwrap()).await;
    }
    assert!(StoreMailbox::new(store, "../site").is_err());
}

#[tokio::test(start_paused = true)]
async fn one_listing_serves_all_trees_and_becomes_rare_while_nothing_arrives() {
    let (store, second) = (Arc::new(MemStore::new()), Duration::from_secs(1));
    let open = |name| StoreMailbox::new(store.clone(), name).unwrap();
    mailbox_conformance(|| open("checked").with_shared_listing(second, 10 * second)).await;
    let (writer, reader) = (open("eu"), open("eu").with_shared_listing(second, 10 * second));
    let other = Channel::bundles(&TreeName::new("u").unwrap());
    // A message that stays invisible shows that the store was not asked.
    for (id, quiet, delay) in [(ID, 0, 1), (ID.next(), 600, 10)] {
        tokio::time::sleep(quiet * second).await;
        assert_eq!(reader.list(&other, MessageId::MIN, 9).await.unwrap(), []);
        writer.put(&channel(), id, "x".into()).await.unwrap();
        for _ in 0..delay {
            assert_eq!(reader.list(&channel(), id, 9).await.unwrap(), []);
            tokio::time::sleep(second).await;
        }
        assert_eq!(reader.list(&channel(), id, 9).await.unwrap(), [id]);
    }
}

#[tokio::test]
async fn directories_and_stores_list_their_channels() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("lost+found")).unwrap();
    let store = StoreMailbox::new(Arc::new(MemStore::new()), "eu").unwrap();
    for mailbox in [&DirMailbox::new(dir.path()) as &dyn Mailbox, &store] {
        for id in [ID, ID.next()] {
            mailbox.put(&channel(), id, "x".into()).await.unwrap();
        }
        assert_eq!(mailbox.channels().await.unwrap(), [channel()]);
    }
}

#[tokio::test]
async fn a_missing_directory_is_reported_and_never_created() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("disk");
    let mailbox = DirMailbox::new(&root);
    let error = mailbox.put(&channel(), ID, "x".into()).await.unwrap_err();
    assert!(error.to_string().contains("mount its disk") && !root.exists(), "{error}");
    assert!(mailbox.list(&channel(), MessageId::MIN, 9).await.is_err());
    std::fs::create_dir(&root).unwrap();
    mailbox.put(&channel(), ID, "x".into()).await.unwrap();
}

#[tokio::test]
async fn the_files_of_other_tools_are_ignored_and_a_huge_file_is_not_read_whole() {
    let dir = tempfile::tempdir().unwrap();
    let (mailbox, folder) = (DirMailbox::new(dir.path()), dir.path().join("t.bundles"));
    std::fs::create_dir(&folder).unwrap();
    for name in [format!(".{ID}.Xa3f"), format!("{ID}.part"), format!("{ID} (copy)"), ".DS_Store".to_owned()]
    {
        std::fs::write(folder.join(name), "x").unwrap();
    }
    assert_eq!(mailbox.list(&channel(), MessageId::MIN, 9).await.unwrap(), []);
    std::fs::File::create(folder.join(ID.to_string()))
        .unwrap()
        .set_len(MAX_MESSAGE_BYTES as u64 + 1)
        .unwrap();
    assert_eq!(mailbox.get(&channel(), ID).await.unwrap().unwrap().len(), 4_096);
}
