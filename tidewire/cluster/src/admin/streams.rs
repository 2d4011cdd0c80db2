//! The admin commands that change the homes of streams and consumers, and recover rolled-back items.

use super::Parameter;
use super::endpoint::commands;
use super::schema::responses;
use super::trees::TREE;

const CONSUMER: Parameter = Parameter::query("The name of the consumer.")
    .example("shipping")
    .if_missing("name is missing; set it to the name of the consumer");
const PREFIX: Parameter = Parameter::query("Selects the streams whose paths start with this prefix.")
    .example("mail/")
    .if_missing("prefix is missing; use an empty prefix for all streams");
const STREAM: Parameter = Parameter::query("The path of the stream.").example("mail/eu");

commands! {
    /// Move a consumer from this site to another home site
    MoveConsumer: Post "/v1/admin/trees/{tree}/consumers/move", Admin {
        tree: String = TREE,
        name: String = CONSUMER,
        to: String = Parameter::query("The ID of the site that becomes the new home.")
            .example("us-east")
            .if_missing("to is missing; set it to the site that the consumer moves to"),
    } -> ConsumerHome, "The consumer's home, and in changed whether this call has changed it."
    => |site| site.parts().homes.change_consumer_home(&tree, &name, Some(&to)).await?;

    /// Take over a consumer whose home site has been sealed
    TakeConsumerOver: Post "/v1/admin/trees/{tree}/consumers/failover", Admin {
        tree: String = TREE,
        name: String = CONSUMER,
    } -> ConsumerHome, "The consumer's home, and in changed whether this call has changed it."
    => |site| site.parts().homes.change_consumer_home(&tree, &name, None).await?;

    /// Move streams from this site to another home site
    MoveStreams: Post "/v1/admin/trees/{tree}/streams/move", Admin {
        tree: String = TREE,
        prefix: String = PREFIX,
        to: String = Parameter::query("The ID of the site that becomes the new home.")
            .example("us-east")
            .if_missing("to is missing; set it to the site that the streams move to"),
    } -> MovedStreams, "The paths of the streams and the names of the consumers that were moved."
    => |site| {
        let moved = site.parts().homes.change_homes(&tree, &prefix, Some(&to)).await?;
        site.parts().homes.follow_streams((&tree, &prefix, Some(&to)), moved).await?
    };

    /// Take over streams whose home site has been sealed
    TakeStreamsOver: Post "/v1/admin/trees/{tree}/streams/failover", Admin {
        tree: String = TREE,
        prefix: String = PREFIX,
    } -> MovedStreams, "The paths of the streams and the names of the consumers that were taken over."
    => |site| {
        let moved = site.parts().homes.change_homes(&tree, &prefix, None).await?;
        site.parts().homes.follow_streams((&tree, &prefix, None), moved).await?
    };

    /// List the items that were rolled back because another home took over the stream without them
    ListRolledBackItems: Get "/v1/admin/trees/{tree}/streams/rolled-back", Admin {
        tree: String = TREE,
        path: String = STREAM,
    } -> RolledBackItems,
        "The first 1,000 rolled-back items, and the number of all of them in `total`. `exists` is false if this \
         site has no such stream."
    => |site| site.parts().homes.left_out_items(&tree, &path, false).await?;

    /// Append each rolled-back item to the stream again, exactly once, and settle the stream's dead letters
    AppendRolledBackItems: Post "/v1/admin/trees/{tree}/streams/rolled-back", Admin {
        tree: String = TREE,
        path: String = STREAM,
    } -> RolledBackItems,
        "The first 1,000 items, and in `appended` the new positions of all items that this request appended."
    => |site| site.parts().homes.left_out_items(&tree, &path, true).await?;

    /// Stop reporting the stream's current rolled-back items in the health of this site
    DismissRolledBackItems: Delete "/v1/admin/trees/{tree}/streams/rolled-back", Admin {
        tree: String = TREE,
        path: String = STREAM,
    } -> RolledBackItems, "The first 1,000 items. They stay listed, and can still be appended."
    => |site| {
        let stored = site.find_tree(&tree).map_or(path.as_str(), |tree| tree.stream_admin().stream_path(&path));
        site.dismiss_rolled_back(&tree, stored).await?;
        site.parts().homes.left_out_items(&tree, &path, false).await?
    };
}

responses! {
    /// The home of a consumer after a move or a failover.
    #[serde(default)]
    pub struct ConsumerHome {
        /// The name of the tree.
        pub tree: String,
        /// The name of the consumer.
        pub consumer: String,
        /// The ID of its home site.
        pub home: String,
        /// False if that site already was its home.
        pub changed: bool,
    }

    /// The streams and consumers that have changed their home.
    #[serde(default)]
    pub struct MovedStreams {
        /// The name of the tree.
        pub tree: String,
        /// The paths of the streams.
        pub streams: Vec<String>,
        /// The names of the consumers that followed the streams.
        pub consumers: Vec<String>,
        /// Why some consumers could not follow.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub warning: Option<String>,
    }

    /// The items that were rolled back in a stream.
    pub struct RolledBackItems {
        /// The first 1,000 items.
        #[serde(default)]
        pub items: Vec<RolledBackItem>,
        /// The number of all rolled-back items.
        #[serde(default)]
        pub total: usize,
        /// The new positions of the items that this request appended.
        #[serde(default)]
        pub appended: Vec<String>,
        /// False if this site has no such stream.
        pub exists: bool,
    }

    /// An item that was rolled back.
    #[serde(default)]
    pub struct RolledBackItem {
        /// The position that the item had.
        pub offset: String,
        /// The item, if it is valid UTF-8.
        pub value: Option<String>,
        /// The item in base64, if it is not valid UTF-8.
        pub value_base64: Option<String>,
    }
}
