//! Encoding and decoding of top-level messages, and the codec that passes their bytes to tonic.

use std::any::Any;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf as _, BufMut as _};
use futures_util::stream::{BoxStream, Stream};
use prost::DecodeError;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// A message that is sent or stored on its own.
///
/// prost's methods are generic over the buffer, so each crate that calls them compiles them again.
/// These are compiled once, here.
pub trait Payload: Sized + Send + Sync + 'static {
    /// Encodes the message.
    fn to_bytes(&self) -> Vec<u8>;
    /// Decodes a message.
    fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError>;
}

macro_rules! payloads {
    ($($message:ty),+) => {
        $(impl $crate::Payload for $message {
            fn to_bytes(&self) -> Vec<u8> {
                prost::Message::encode_to_vec(self)
            }

            fn from_bytes(bytes: &[u8]) -> Result<Self, prost::DecodeError> {
                prost::Message::decode(bytes)
            }
        })+
    };
}

/// An encoded message.
pub(crate) type Encoded = Vec<u8>;

/// A decoded message whose type tonic does not see.
pub(crate) struct AnyMessage(Box<dyn Any + Send + Sync>);

/// Recovers the message that [`Receiving::any`] decoded.
pub(crate) fn downcast<M: Payload>(message: AnyMessage) -> M {
    *message.0.downcast().expect("a stub names one type for both steps")
}

/// A stream of outgoing messages.
///
/// With a bare `BoxStream`, the compiler cannot prove that tonic's futures are `Send`.
pub(crate) struct Messages<T>(pub(crate) BoxStream<'static, T>);

impl<T> Stream for Messages<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        self.0.as_mut().poll_next(context)
    }
}

/// Sends encoded messages, and decodes incoming ones with this function.
pub(crate) struct Receiving<M>(pub(crate) fn(&[u8]) -> Result<M, DecodeError>);

impl Receiving<AnyMessage> {
    /// The codec for a single incoming `M`. Only streams need a codec of their message's type.
    pub(crate) fn any<M: Payload>() -> Self {
        Self(|bytes| Ok(AnyMessage(Box::new(M::from_bytes(bytes)?))))
    }
}

impl<M: Send + 'static> Codec for Receiving<M> {
    type Encode = Encoded;
    type Decode = M;
    type Encoder = Verbatim;
    type Decoder = Self;

    fn encoder(&mut self) -> Verbatim {
        Verbatim
    }

    fn decoder(&mut self) -> Self {
        Self(self.0)
    }
}

impl<M> Decoder for Receiving<M> {
    type Item = M;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<M>, Status> {
        let message = (self.0)(&buffer.copy_to_bytes(buffer.remaining()));
        // gRPC prescribes this status for a message that cannot be parsed.
        message.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

pub(crate) struct Verbatim;

impl Encoder for Verbatim {
    type Item = Encoded;
    type Error = Status;

    fn encode(&mut self, message: Encoded, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}
