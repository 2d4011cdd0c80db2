//! The causes of problems with sealed and retired sites.

use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// The other sites have retired this one. See `docs/operate/runbook.md#readmitting-a-site`.
    RETIRED = "retirement.own", RETIRED {
        explains: &[kinds::LINK_STALLED, kinds::LOG_HELD, kinds::COMPARISONS_FAILING, kinds::STREAM_TRIM_STALLED],
        message: "retired: {peer} has retired this site, so it accepts no writes",
        remedy: "to readmit it, run `tidewire peers resume {site} --complete` on {peer} or another remaining site",
    }
    /// A step of a retirement fails on this site.
    STEP_FAILING = "retirement.step_failing", RETIREMENT_FAILING {
        message: "a step of {retirement} failed and is being retried: {error}",
        remedy: "fix the cause, and the retirement continues by itself",
    }
    /// The heir cannot take over the retired site's work.
    HANDOVER_FAILING = "retirement.handover_failing", RETIREMENT_FAILING {
        message: "tree {tree}: {heir} cannot take over from {origin}: {error}",
        remedy: "fix that, or name another heir with `tidewire peers retire {origin} --heir SITE`",
    }
    /// The heir has not confirmed the handover.
    HEIR_SILENT = "retirement.heir_silent", RETIREMENT_STALLED {
        message: "the heir {peer} has not confirmed the handover",
        remedy: "run `tidewire status` on {peer}, or name another heir with `tidewire peers retire {origin} --heir SITE`",
    }
    /// A site that may have the lost site's last writes has not answered.
    SITE_AWAY = "retirement.site_away", RETIREMENT_STALLED {
        message: "{peer} has not answered, and may have writes of {origin} that no other site has",
        remedy: "start {peer} or restore its links, or run `tidewire peers retire {origin} {peer}` if it is lost too",
    }
    /// A site ignores the retirement, because its peers may not seed its trees.
    SITE_DECLINES = "retirement.site_declines", RETIREMENT_STALLED {
        message: "{peer} does not accept the retirement of {origin} from its peers, because they may not seed its trees",
        remedy: "give them that right there (accept_forwarded = true, rights, trees), or run `tidewire peers retire {origin} \
            --heir {heir}` on {peer}",
    }
    /// The retired site's last batches may be incomplete.
    BATCHES_INCOMPLETE = "retirement.batches_incomplete", RETIRED_WRITES_UNAVAILABLE {
        message: "tree {tree}: a seed has brought {peer} writes of {origin}, and the rest of their batches may have reached no \
            remaining site",
        remedy: "if {origin} can be started again, run `tidewire peers resume {origin}` and let it send them; otherwise check \
            the batches that it wrote last",
    }
    /// A site lacks the retired site's last writes.
    NOT_FORWARDED = "retirement.not_forwarded", RETIRED_WRITES_MISSING {
        message: "tree {tree}: {site} lacks {writes} of {origin} that {peer} has",
        remedy: "they are not arriving, so check its links with `tidewire status` there, or run `tidewire peers reseed {peer} \
            --tree {tree}` on {site}",
    }
    /// A site refuses the retired site's last writes.
    FORWARDING_REFUSED = "retirement.forwarding_refused", RETIRED_WRITES_MISSING {
        message: NOT_FORWARDED.message,
        remedy: "it accepts no forwarded writes, so set accept_forwarded = true for its peers on {site}",
    }
    /// Another site needs a seed to get the retired site's last writes.
    SEALED_EARLIER = "retirement.sealed_earlier", RETIRED_WRITES_MISSING {
        message: NOT_FORWARDED.message,
        remedy: "it has sealed {origin} earlier, so run `tidewire peers reseed {peer} --tree {tree}` on {site}",
    }
    /// This site needs a seed to get the retired site's last writes.
    SEALED_EARLIER_HERE = "retirement.sealed_earlier_here", RETIRED_WRITES_NEED_SEED {
        message: NOT_FORWARDED.message,
        remedy: SEALED_EARLIER.remedy,
    }
    /// The retired site's last writes have reached only a site with an `interest`.
    HOLDER_PARTIAL = "retirement.holder_partial", RETIRED_WRITES_UNAVAILABLE {
        message: NOT_FORWARDED.message,
        remedy: "{peer} holds only some keys of the tree (interest), so it cannot forward them; read the values that you need \
            there, and write them again",
    }
    /// Two sites have retired each other, and both accept writes.
    MUTUAL = "retirement.mutual", RETIREMENT_DISPUTED {
        message: "{peer} and this site have retired each other, so this site ignores its notice",
        remedy: "stop one of them permanently, or run `tidewire peers resume {peer}` here and `tidewire peers resume {origin}` \
            on {peer}",
    }
    /// A retired site has ordered a retirement.
    IGNORED = "retirement.ignored", RETIREMENT_DISPUTED {
        message: "{peer} has retired {origin}, but this site ignores that because {peer} was retired itself",
        remedy: "run `tidewire peers retire {origin} --heir {heir}` here to agree, or the opposite command to overrule it",
    }
    /// A retired site has ordered a readmission.
    READMISSION_IGNORED = "retirement.readmission_ignored", RETIREMENT_DISPUTED {
        message: "{peer} has readmitted {origin}, but this site ignores that because {peer} was retired itself",
        remedy: "run `tidewire peers resume {origin}` here to agree, or the opposite command to overrule it",
    }
    /// Only peers with limited rights report a retirement.
    DECLINED = "retirement.declined", RETIREMENT_DISPUTED {
        message: "{peer} has retired {origin}, but the peers that report this may not seed every tree that it affects here",
        remedy: "to agree, run `tidewire peers retire {origin} --heir {heir}` here",
    }
    /// Only peers with limited rights report a readmission.
    READMISSION_DECLINED = "retirement.readmission_declined", RETIREMENT_DISPUTED {
        message: "{peer} has readmitted {origin}, but the peers that report this may not seed every tree that it affects here",
        remedy: "to agree, run `tidewire peers resume {origin}` here",
    }
    /// A peer has writes of a sealed site that this site lacks.
    SEALED_WRITES_MISSING = "writes.of_sealed_site", WRITES_MISSING {
        message: "tree {tree}: {peer} has {writes} of the sealed site {origin} that this site lacks",
        remedy: "run `tidewire peers resume {origin}` if it is running; otherwise run `tidewire peers reseed {peer} --tree \
            {tree}`, or `tidewire peers retire {origin} --accept-loss` if {peer} cannot seed this site",
    }
}
