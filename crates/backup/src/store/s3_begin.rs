//! The request that begins an upload in parts, written as the clients of AWS write it.
//!
//! That of `rusty-s3` says `?uploads=1`, which moto's server answers with 500.

use std::time::Duration;

use rusty_s3::signing::sign;
use rusty_s3::{Bucket, Credentials, Map, Method, S3Action};
use url::Url;

pub(super) struct BeginUpload<'a> {
    bucket: &'a Bucket,
    credentials: &'a Credentials,
    key: &'a str,
    query: Map<'a>,
    headers: Map<'a>,
}

impl<'a> BeginUpload<'a> {
    pub(super) fn new(bucket: &'a Bucket, credentials: &'a Credentials, key: &'a str) -> Self {
        let mut query = Map::new();
        query.insert("uploads", "");
        Self { bucket, credentials, key, query, headers: Map::new() }
    }
}

impl<'a> S3Action<'a> for BeginUpload<'a> {
    const METHOD: Method = Method::Post;

    fn query_mut(&mut self) -> &mut Map<'a> {
        &mut self.query
    }

    fn headers_mut(&mut self) -> &mut Map<'a> {
        &mut self.headers
    }

    fn sign_with_time(&self, valid: Duration, time: &jiff::Timestamp) -> Url {
        sign(
            time,
            Self::METHOD,
            self.bucket.object_url(self.key),
            self.credentials.key(),
            self.credentials.secret(),
            self.credentials.token(),
            self.bucket.region(),
            valid.as_secs(),
            self.query.iter(),
            self.headers.iter(),
        )
    }
}
