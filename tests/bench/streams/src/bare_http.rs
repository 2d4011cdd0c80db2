//! What a request costs when nothing else is done: Tidewire's HTTP library and runtime, the same answer to every get, and the bare
//! loop for the body of a put.

use std::io;
use std::path::Path;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use tidewire_core::tasks::{Tasks, Threads};
use tokio::net::TcpListener;

use crate::ITEM;
use crate::bare::{Bare, written_over};
use crate::failure::Outcome;

/// Serves on a port of loopback until the process is ended. Its file lies in the current directory.
#[tokio::main]
pub async fn serve(port: u16) -> Outcome<()> {
    let tasks = Tasks::new(Threads::Spawn);
    let bare = Bare::start(&tasks, written_over(Path::new("bare-loop"))?);
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    loop {
        let ((stream, _), bare) = (listener.accept().await?, bare.clone());
        stream.set_nodelay(true)?;
        tokio::spawn(async move {
            let service = service_fn(|request| answer(&bare, request));
            http1::Builder::new().serve_connection(TokioIo::new(stream), service).await
        });
    }
}

async fn answer(bare: &Bare, request: Request<Incoming>) -> io::Result<Response<Full<Bytes>>> {
    if request.method() == Method::GET {
        return Ok(Response::new(Full::from(&[b'v'; ITEM][..])));
    }
    let value = request.into_body().collect().await.map_err(io::Error::other)?.to_bytes();
    bare.append(&value, 1).await?;
    Ok(Response::default())
}
