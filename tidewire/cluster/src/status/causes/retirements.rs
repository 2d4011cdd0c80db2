//! The causes of problems with sealed and retired sites.

use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// The other sites have declared this one lost, and an heir has taken over its work. See `docs/operate/when-a-site-fails.md`.
    RETIRED = "retirement.own", RETIRED {
        explains: &[kinds::LINK_STALLED, kinds::LOG_HELD, kinds::COMPARISONS_FAILING, kinds::STREAM_TRIM_STALLED],
        message: "retired: {peer} has retired this site, so it accepts no writes",
        remedy: "to readmit it, run `tidewire peers resume {site} --complete` on {peer} or another remaining site",
    }
    /// This site cannot store or carry out its part of a retirement.
    STEP_FAILING = "retirement.step_failing", RETIREMENT_FAILING {
        message: "a step of {retirement} failed and is being retried: {error}",
        remedy: "fix the cause, and the retirement continues by itself",
    }
    /// The work of the retired site, such as its streams and sinks, waits until the heir has taken it over.
    HANDOVER_FAILING = "retirement.handover_failing", RETIREMENT_FAILING {
        message: "tree {tree}: {heir} cannot take over from {origin}: {error}",
        remedy: "fix that, or name another heir with `tidewire peers retire {origin} --heir SITE`",
    }
    /// The retirement waits only for the heir to take over.
    HEIR_SILENT = "retirement.heir_silent", RETIREMENT_STALLED {
        message: "the heir {peer} has not confirmed the handover",
        remedy: "run `tidewire status` on {peer}, or name another heir with `tidewire peers retire {origin} --heir SITE`",
    }
    /// A retirement first collects the lost site's writes from every remaining site.
    SITE_AWAY = "retirement.site_away", RETIREMENT_STALLED {
        message: "{peer} has not answered, and may have writes of {origin} that no other site has",
        remedy: "start {peer} or restore its links, or run `tidewire peers retire {origin} {peer}` if it is lost too",
    }
    /// A site follows a retirement only if it hears of it from peers that may seed its trees.
    SITE_DECLINES = "retirement.site_declines", RETIREMENT_STALLED {
        message: "{peer} does not accept the retirement of {origin} from its peers, because they may not seed its trees",
        remedy: "give them that right there (accept_forwarded = true, rights, trees), or run `tidewire peers retire {origin} \
            --heir {heir}` on {peer}",
    }
    /// A site may show parts of the retired site's last batches, whose rest only that site had.
    BATCHES_INCOMPLETE = "retirement.batches_incomplete", RETIRED_WRITES_UNAVAILABLE {
        message: "tree {tree}: a seed has brought {peer} writes of {origin}, and the rest of their batches may have reached no \
            remaining site",
        remedy: "if {origin} can be started again, run `tidewire peers resume {origin}` and let it send them; otherwise check \
            the batches that it wrote last",
    }
    /// A remaining site has asked for the last writes of the retired site, and has not received them.
    NOT_FORWARDED = "retirement.not_forwarded", RETIRED_WRITES_MISSING {
        message: "tree {tree}: {site} lacks {writes} of {origin} that {peer} has",
        remedy: "they are not arriving, so check its links with `tidewire status` there, or run `tidewire peers reseed {peer} \
            --tree {tree}` on {site}",
    }
    /// The last writes of a retired site can only come from other sites.
    FORWARDING_REFUSED = "retirement.forwarding_refused", RETIRED_WRITES_MISSING {
        message: NOT_FORWARDED.message,
        remedy: "it accepts no forwarded writes, so set accept_forwarded = true for its peers on {site}",
    }
    /// Another site sealed the retired site before it had all its writes. Only a seed can bring them now.
    SEALED_EARLIER = "retirement.sealed_earlier", RETIRED_WRITES_MISSING {
        message: NOT_FORWARDED.message,
        remedy: "it has sealed {origin} earlier, so run `tidewire peers reseed {peer} --tree {tree}` on {site}",
    }
    /// This site sealed the retired site before it had all its writes. Only a seed can bring them now.
    SEALED_EARLIER_HERE = "retirement.sealed_earlier_here", RETIRED_WRITES_NEED_SEED {
        message: NOT_FORWARDED.message,
        remedy: SEALED_EARLIER.remedy,
    }
    /// The last writes of the retired site have reached only a site with an `interest`.
    HOLDER_PARTIAL = "retirement.holder_partial", RETIRED_WRITES_UNAVAILABLE {
        message: NOT_FORWARDED.message,
        remedy: "{peer} holds only some keys of the tree (interest), so it cannot forward them; read the values that you need \
            there, and write them again",
    }
    /// The site that has the last writes of the retired site cannot forward them on request.
    HOLDER_OUTDATED = "retirement.holder_outdated", RETIRED_WRITES_MISSING {
        message: NOT_FORWARDED.message,
        remedy: "{peer} runs an older version, so run `tidewire peers reseed {peer} --tree {tree}` on {site}",
    }
    /// Each side of a partition has declared the other one lost, and both accept writes.
    MUTUAL = "retirement.mutual", RETIREMENT_DISPUTED {
        message: "{peer} and this site have retired each other, so this site ignores its notice",
        remedy: "stop one of them permanently, or run `tidewire peers resume {peer}` here and `tidewire peers resume {origin}` \
            on {peer}",
    }
    /// A retirement that a retired site has ordered needs your confirmation.
    IGNORED = "retirement.ignored", RETIREMENT_DISPUTED {
        message: "{peer} has retired {origin}, but this site ignores that because {peer} was retired itself",
        remedy: "run `tidewire peers retire {origin} --heir {heir}` here to agree, or the opposite command to overrule it",
    }
    /// A readmission that a retired site has ordered needs your confirmation.
    READMISSION_IGNORED = "retirement.readmission_ignored", RETIREMENT_DISPUTED {
        message: "{peer} has readmitted {origin}, but this site ignores that because {peer} was retired itself",
        remedy: "run `tidewire peers resume {origin}` here to agree, or the opposite command to overrule it",
    }
    /// A retirement that only peers with limited rights report needs your confirmation.
    DECLINED = "retirement.declined", RETIREMENT_DISPUTED {
        message: "{peer} has retired {origin}, but the peers that report this may not seed every tree that it affects here",
        remedy: "to agree, run `tidewire peers retire {origin} --heir {heir}` here",
    }
    /// A readmission that only peers with limited rights report needs your confirmation.
    READMISSION_DECLINED = "retirement.readmission_declined", RETIREMENT_DISPUTED {
        message: "{peer} has readmitted {origin}, but the peers that report this may not seed every tree that it affects here",
        remedy: "to agree, run `tidewire peers resume {origin}` here",
    }
    /// No relay brings these writes, because the seal refuses them.
    SEALED_WRITES_MISSING = "writes.of_sealed_site", WRITES_MISSING {
        message: "tree {tree}: {peer} has {writes} of the sealed site {origin} that this site lacks",
        remedy: "run `tidewire peers resume {origin}` if it is running; otherwise run `tidewire peers reseed {peer} --tree \
            {tree}`, or `tidewire peers retire {origin} --accept-loss` if {peer} cannot seed this site",
    }
}
