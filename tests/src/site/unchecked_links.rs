//! Makes the incoming links of a site work without checksums, like those of an older release.
//!
//! On a link with checksums, no session ever sees a repeated or reordered frame. The sessions must still cope with such
//! frames on links with older releases, so the simulation has links of both kinds.

use tidewire_core::transport::wire::{AppendRequest, DigestRequest, Frame, Hello, Welcome, frame::Body};

/// The site whose incoming links have no checksums.
pub(crate) const UNCHECKED_SITE: &str = "c";

/// Removes the checksum from a frame, and the capabilities that offer checksums.
pub fn remove_checksum(frame: &mut Frame) {
    frame.session &= u64::from(u32::MAX);
    if let Some(
        Body::Hello(Hello { capabilities, .. })
        | Body::Welcome(Welcome { capabilities, .. })
        | Body::DigestRequest(DigestRequest { hello: Some(Hello { capabilities, .. }), .. })
        | Body::AppendRequest(AppendRequest { hello: Some(Hello { capabilities, .. }), .. }),
    ) = &mut frame.body
    {
        capabilities.retain(|name| !name.contains("checksum"));
    }
}
