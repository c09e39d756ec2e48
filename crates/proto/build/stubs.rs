//! Generates the client, the server and the trait of each gRPC service.

use std::collections::BTreeSet;

use prost_build::{Comments, Method, Service, ServiceGenerator};

#[derive(Default)]
pub(crate) struct Stubs {
    /// The protobuf names of the messages that implement `Payload` so far.
    payloads: BTreeSet<String>,
}

impl ServiceGenerator for Stubs {
    fn generate(&mut self, service: Service, out: &mut String) {
        for method in &service.methods {
            let input = (&method.input_proto_type, &method.input_type);
            for (proto, rust) in [input, (&method.output_proto_type, &method.output_type)] {
                if self.payloads.insert(proto.clone()) {
                    *out += &format!("payloads!({rust});\n");
                }
            }
        }
        *out += &client(&service);
        *out += &server(&service);
    }
}

fn client(service: &Service) -> String {
    let (name, module, docs) = (&service.name, snake_case(&service.name), docs(&service.comments));
    let methods: String = service.methods.iter().map(|one| client_method(service, one)).collect();
    format!(
        "pub mod {module}_client {{
            client! {{\n{docs} {name}Client }}
            impl<T: crate::Transport> {name}Client<T> {{\n{methods} }}
        }}\n"
    )
}

fn client_method(service: &Service, method: &Method) -> String {
    let Method { name, input_type, output_type, .. } = method;
    let (docs, path, kind) = (docs(&method.comments), path(service, method), kind(method));
    let (request, into) = match method.client_streaming {
        true => (
            format!("IntoStreamingRequest<Message = super::{input_type}>"),
            "into_streaming_request",
        ),
        false => (format!("IntoRequest<super::{input_type}>"), "into_request"),
    };
    let response = message(output_type, method.server_streaming);
    format!(
        "{docs} pub fn {name}(&mut self, request: impl tonic::{request})
            -> crate::client::Pending<'_, {response}> {{
            crate::client::{kind}(&mut self.0, {path:?}, request.{into}())
        }}\n"
    )
}

fn server(service: &Service) -> String {
    let Service { name, package, proto_name, methods, .. } = service;
    let (module, docs) = (snake_case(name), docs(&service.comments));
    let signatures: String = methods.iter().map(signature).collect();
    let routes: String = methods.iter().map(|method| route(service, method)).collect();
    format!(
        "pub mod {module}_server {{
            {docs} pub trait {name}: Send + Sync + 'static {{\n{signatures} }}

            pub const SERVICE_NAME: &str = \"{package}.{proto_name}\";
            #[derive(Debug, Clone)]
            pub enum Name {{}}
            pub type {name}Server = crate::Server<Name>;

            impl tonic::server::NamedService for {name}Server {{
                const NAME: &'static str = SERVICE_NAME;
            }}

            impl {name}Server {{
                pub fn new<T: {name}>(service: T) -> Self {{
                    use crate::{{payload::*, server::*}};
                    let service = std::sync::Arc::new(service);
                    Self::routing(move |call| {{
                        let service = service.clone();
                        match call.path() {{\n{routes} _ => call.unimplemented() }}
                    }})
                }}
            }}
        }}\n"
    )
}

fn signature(method: &Method) -> String {
    let Method { name, proto_name, output_type, .. } = method;
    let (docs, request) =
        (docs(&method.comments), message(&method.input_type, method.client_streaming));
    let (stream, response) = if method.server_streaming {
        let bound = format!("futures_util::Stream<Item = tonic::Result<super::{output_type}>>");
        (
            format!("type {proto_name}Stream: {bound} + Send + 'static;\n"),
            format!("Self::{proto_name}Stream"),
        )
    } else {
        (String::new(), format!("super::{output_type}"))
    };
    format!(
        "{stream}{docs} fn {name}(&self, request: tonic::Request<{request}>)
            -> impl Future<Output = tonic::Result<tonic::Response<{response}>>> + Send;\n"
    )
}

fn route(service: &Service, method: &Method) -> String {
    let (name, path, kind) = (&method.name, path(service, method), kind(method));
    let input = &method.input_type;
    let (codec, request) = match method.client_streaming {
        true => (format!("Receiving(super::{input}::from_bytes)"), "request"),
        false => (format!("Receiving::any::<super::{input}>()"), "request.map(downcast)"),
    };
    let encoded = if method.server_streaming { "encoded_stream" } else { "encoded" };
    format!(
        "{path:?} => call.{kind}({codec}, Box::new(|request| Box::pin(async move {{
            let request = {request};
            {encoded}(service.{name}(request).await)
        }}))),\n"
    )
}

fn message(name: &str, is_stream: bool) -> String {
    if is_stream { format!("tonic::Streaming<super::{name}>") } else { format!("super::{name}") }
}

fn kind(method: &Method) -> &'static str {
    match (method.client_streaming, method.server_streaming) {
        (false, false) => "unary",
        (false, true) => "server_streaming",
        (true, false) => "client_streaming",
        (true, true) => "streaming",
    }
}

fn path(service: &Service, method: &Method) -> String {
    format!("/{}.{}/{}", service.package, service.proto_name, method.proto_name)
}

fn docs(comments: &Comments) -> String {
    let mut text = String::new();
    comments.append_with_indent(0, &mut text);
    text
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
