//! The default weight of an endpoint that is registered over HTTP.
//!
//! In protobuf, an omitted weight is 0, and such an endpoint gets no traffic. JSON tells the two
//! apart, so a registration without a weight gets 1, as in a manifest. `ApplyService` does not: a
//! client that writes back a service that it has read may omit each 0.

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use serde_json::Value as Json;

const REGISTRATIONS: [&str; 2] = ["RegisterEndpointRequest", "RegisterLeasedRequest"];

/// Sets the weights that the JSON `body` of a registration omits.
pub(crate) fn fill(request: &mut DynamicMessage, body: &[u8]) {
    if REGISTRATIONS.contains(&request.descriptor().name()) {
        fill_endpoints(request, &serde_json::from_slice(body).unwrap_or(Json::Null));
    }
}

fn fill_endpoints(message: &mut DynamicMessage, json: &Json) {
    if message.descriptor().name() == "Endpoint" && json["weight"].is_null() {
        message.set_field_by_name("weight", Value::U32(1));
    }
    for name in ["endpoint", "endpoints"].into_iter().filter(|name| !json[*name].is_null()) {
        match message.get_field_by_name_mut(name) {
            Some(Value::Message(inner)) => fill_endpoints(inner, &json[name]),
            Some(Value::List(items)) => {
                for (place, item) in items.iter_mut().filter_map(Value::as_message_mut).enumerate()
                {
                    fill_endpoints(item, &json[name][place]);
                }
            }
            _ => {}
        }
    }
}
