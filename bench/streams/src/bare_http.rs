//! What a get costs when nothing else is done: Tidewire's HTTP library and runtime, and the same answer to every request.

use std::convert::Infallible;

use http_body_util::Full;
use hyper::Response;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use crate::ITEM;
use crate::failure::Outcome;

/// Serves on a port of loopback until the process is ended.
#[tokio::main]
pub async fn serve(port: u16) -> Outcome<()> {
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let answer =
            service_fn(|_| async { Ok::<_, Infallible>(Response::new(Full::new(&[b'v'; ITEM][..]))) });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), answer));
    }
}
