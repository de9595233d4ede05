//! Tests Rust's tonic, and prints a line for each check that passes. Argument: the port.
use std::time::Duration;

use tokio::time::timeout;
use tokio_stream::{iter, StreamExt};
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

/// Messages as they are.
#[derive(Clone, Copy, Default)]
struct Plain;

impl Codec for Plain {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Plain;
    type Decoder = Plain;
    fn encoder(&mut self) -> Plain {
        Plain
    }
    fn decoder(&mut self) -> Plain {
        Plain
    }
}

impl Encoder for Plain {
    type Item = Vec<u8>;
    type Error = Status;
    fn encode(&mut self, message: Vec<u8>, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        bytes::BufMut::put_slice(into, &message);
        Ok(())
    }
}

impl Decoder for Plain {
    type Item = Vec<u8>;
    type Error = Status;
    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        let mut message = vec![0; bytes::Buf::remaining(from)];
        bytes::Buf::copy_to_slice(from, &mut message);
        Ok(Some(message))
    }
}

fn path(method: &str) -> PathAndQuery {
    format!("/test.Test/{method}").parse().unwrap()
}

async fn call(channel: &Channel, method: &str, request: Request<Vec<u8>>) -> Result<Vec<u8>, Status> {
    let mut client = Grpc::new(channel.clone()).max_decoding_message_size(usize::MAX);
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(client.unary(request, path(method), Plain).await?.into_inner())
}

fn message(place: usize) -> Vec<u8> {
    vec![place as u8; place * 97]
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let port = std::env::args().nth(1).unwrap();
    let channel = Endpoint::from_shared(format!("http://127.0.0.1:{port}"))?.connect().await?;

    let calls: Vec<_> = (0..500)
        .map(|place| {
            let channel = channel.clone();
            tokio::spawn(async move { call(&channel, "Echo", Request::new(message(place))).await })
        })
        .collect();
    for (place, answer) in calls.into_iter().enumerate() {
        assert_eq!(answer.await??, message(place));
    }
    println!("unary");

    let mut client = Grpc::new(channel.clone());
    client.ready().await?;
    let mut answers = client.streaming(Request::new(iter((0..1000).map(message))), path("Exchange"), Plain).await?.into_inner();
    let mut place = 0;
    while let Some(answer) = answers.next().await {
        assert_eq!(answer?, message(place));
        place += 1;
    }
    assert_eq!(place, 1000);
    println!("stream");

    let cancelled: Vec<_> = (0..2000)
        .map(|_| {
            let channel = channel.clone();
            tokio::spawn(async move { timeout(Duration::from_millis(50), call(&channel, "Wait", Request::new(vec![]))).await })
        })
        .collect();
    for each in cancelled {
        assert!(each.await?.is_err());
    }
    assert_eq!(call(&channel, "Echo", Request::new(message(1))).await?, message(1));
    println!("cancellation");

    let mut late = Request::new(vec![]);
    late.set_timeout(Duration::from_millis(200));
    let code = call(&channel, "Wait", late).await.unwrap_err().code();
    // The client's own clock says "cancelled".
    assert!(code == Code::DeadlineExceeded || code == Code::Cancelled, "{code}");
    assert_eq!(call(&channel, "Echo", Request::new(message(1))).await?, message(1));
    println!("deadline");

    assert_eq!(call(&channel, "Large", Request::new(vec![])).await?.len(), 100_000_000);
    println!("large answer");
    Ok(())
}
