//! A bucket as a store.
//!
//! Each body travels with its MD5, which the server checks, and a written file is read back. A
//! large file goes in parts. An upload that fails or is dropped is aborted, so no part stays.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use holdfast_core::Timestamp;
use holdfast_notify::{Courier, FileAnswer, FileRequest, Secret};
use md5::{Digest as _, Md5};
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2};
use rusty_s3::{Bucket, Credentials, S3Action};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::s3_begin::BeginUpload;
use super::s3_errors::{is_denied, not_s3, refusal, unanswered};
use super::{
    MOST_BYTES, MOST_FILES, S3Config, StoreFailure, StoreFailureKind, StoredFile, too_many_files,
};

/// Bytes of a part; a larger file goes in several.
pub(super) const PART: usize = 8 << 20;
/// The pauses before the further attempts of a request.
const PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(1)];
/// How long a signature is valid.
const VALID: Duration = Duration::from_secs(900);
/// The most pages of a listing.
const MOST_PAGES: usize = 10_000;
/// The most bytes of an answer that is no file.
const MOST_OF_XML: usize = 4 << 20;

/// One operation's access to a bucket, with the credentials of that moment.
#[derive(Clone)]
pub(super) struct Session {
    bucket: Bucket,
    prefix: String,
    credentials: Credentials,
    ca_pem: Option<String>,
    limit: Duration,
    courier: Arc<Courier>,
}

/// An upload in parts, which is aborted if it is dropped with its id.
struct Upload {
    session: Session,
    key: String,
    id: Option<String>,
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let (Some(id), Ok(runtime)) = (self.id.take(), Handle::try_current()) {
            let (session, key) = (self.session.clone(), std::mem::take(&mut self.key));
            runtime.spawn(async move { session.abort(&key, &id).await });
        }
    }
}

impl Session {
    pub(super) async fn begin(
        config: &S3Config,
        courier: &Arc<Courier>,
    ) -> Result<Self, StoreFailure> {
        let (config, courier) = (config.clone(), courier.clone());
        let read = spawn_blocking(move || {
            Ok(Self {
                bucket: config.address()?,
                credentials: config.credentials.read()?,
                ca_pem: config.authorities()?,
                limit: config.timeout,
                prefix: config.prefix,
                courier,
            })
        });
        let read = read.await.unwrap_or_else(|error| Err(error.to_string()));
        read.map_err(|why: String| StoreFailureKind::Lasting.because(why))
    }

    pub(super) async fn put(&self, name: &str, bytes: Vec<u8>) -> Result<(), StoreFailure> {
        let (key, bytes) = (self.key(name), Bytes::from(bytes));
        if bytes.len() > PART {
            self.put_in_parts(key, &bytes).await?;
        } else {
            let action = self.bucket.put_object(Some(&self.credentials), &key);
            if self.send_checked(action, bytes.clone()).await?.etag.is_none() {
                return Err(not_s3());
            }
        }
        match self.get(name).await {
            Ok(read) if read == bytes => Ok(()),
            // Credentials may be for writing only. The server has checked the MD5.
            Err(error) if is_denied(&error) => Ok(()),
            Err(error) => {
                Err(StoreFailureKind::Passing.because(format!("reading it back: {error}")))
            }
            Ok(_) => {
                // If this fails too, the reader of the file finds the damage.
                drop(self.delete(name).await);
                let why = "the file that was read back differs; check the server and its proxies";
                Err(StoreFailureKind::Passing.because(why))
            }
        }
    }

    async fn put_in_parts(&self, key: String, bytes: &Bytes) -> Result<(), StoreFailure> {
        let action = BeginUpload::new(&self.bucket, &self.credentials, &key);
        let begun = self.send(action, Bytes::new(), MOST_OF_XML).await?;
        let begun = CreateMultipartUpload::parse_response(&String::from_utf8_lossy(&begun.body));
        let id = begun.map_err(|_| not_s3())?.upload_id().to_owned();
        let mut upload = Upload { session: self.clone(), key, id: Some(id.clone()) };
        let sent = self.send_parts(&upload.key, &id, bytes).await;
        if sent.is_err() {
            self.abort(&upload.key, &id).await;
        }
        upload.id = None;
        sent
    }

    async fn send_parts(&self, key: &str, id: &str, bytes: &Bytes) -> Result<(), StoreFailure> {
        let (credentials, mut etags) = (Some(&self.credentials), Vec::new());
        for (number, begin) in (1..).zip((0..bytes.len()).step_by(PART)) {
            let part = bytes.slice(begin..bytes.len().min(begin + PART));
            let action = self.bucket.upload_part(credentials, key, number, id);
            etags.push(self.send_checked(action, part).await?.etag.ok_or_else(not_s3)?);
        }
        let tags: Vec<&str> = etags.iter().map(String::as_str).collect();
        let action = self.bucket.complete_multipart_upload(credentials, key, id, tags.into_iter());
        let body = Bytes::from(action.clone().body());
        let answer = self.send(action, body, MOST_OF_XML).await?;
        // The server says 200 at once, and sends blanks until it knows the result.
        if String::from_utf8_lossy(&answer.body).contains("<ETag") {
            return Ok(());
        }
        let why = "it did not confirm the end of the upload; check the server and its proxies";
        Err(StoreFailureKind::Passing.because(why))
    }

    /// If it fails, only a lifecycle rule of the bucket removes the parts.
    async fn abort(&self, key: &str, id: &str) {
        let action = self.bucket.abort_multipart_upload(Some(&self.credentials), key, id);
        drop(self.send(action, Bytes::new(), MOST_OF_XML).await);
    }

    pub(super) async fn get(&self, name: &str) -> Result<Vec<u8>, StoreFailure> {
        let key = self.key(name);
        let action = self.bucket.get_object(Some(&self.credentials), &key);
        Ok(self.send(action, Bytes::new(), MOST_BYTES).await?.body)
    }

    pub(super) async fn list(&self, prefix: &str) -> Result<Vec<StoredFile>, StoreFailure> {
        let (mut files, mut token) = (Vec::new(), None::<String>);
        for _ in 0..MOST_PAGES {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(self.key(prefix));
            action.with_delimiter("/");
            if let Some(token) = token.take() {
                action.with_continuation_token(token);
            }
            let answer = self.send(action, Bytes::new(), MOST_OF_XML).await?;
            let page = ListObjectsV2::parse_response(&String::from_utf8_lossy(&answer.body));
            let page = page.map_err(|_| not_s3())?;
            files.extend(page.contents.into_iter().filter_map(|object| {
                let name = object.key.strip_prefix(&self.prefix)?.to_owned();
                Some(StoredFile { name, size: object.size.unwrap_or_default() })
            }));
            token = page.next_continuation_token;
            match token {
                _ if files.len() > MOST_FILES => break,
                None => return Ok(files),
                Some(_) => {}
            }
        }
        Err(too_many_files())
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), StoreFailure> {
        let key = self.key(name);
        let action = self.bucket.delete_object(Some(&self.credentials), &key);
        self.send(action, Bytes::new(), MOST_OF_XML).await.map(drop)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Sends a body with its checksum.
    async fn send_checked<'a>(
        &self,
        mut action: impl S3Action<'a>,
        body: Bytes,
    ) -> Result<FileAnswer, StoreFailure> {
        let hashed = body.clone();
        let sum = spawn_blocking(move || BASE64.encode(&Md5::digest(&hashed))).await;
        let sum = sum.map_err(|error| StoreFailureKind::Passing.because(error.to_string()))?;
        action.headers_mut().insert("content-md5", sum);
        self.send(action, body, MOST_OF_XML).await
    }

    /// Signs and sends a request, again after a failure that may pass.
    async fn send<'a, A: S3Action<'a>>(
        &self,
        mut action: A,
        body: Bytes,
        most: usize,
    ) -> Result<FileAnswer, StoreFailure> {
        let sum = action.headers_mut().get("content-md5").map(str::to_owned);
        let mut pauses = PAUSES.into_iter();
        loop {
            let now = jiff::Timestamp::now();
            let url = action.sign_with_time(VALID, &now);
            let signature = url.query_pairs().find(|(name, _)| name == "X-Amz-Signature");
            let hidden = self.secrets(signature.map(|(_, value)| value.into_owned()));
            let request = FileRequest {
                method: A::METHOD.to_str(),
                url: Secret::new(url),
                headers: sum.iter().map(|sum| ("content-md5", sum.clone())).collect(),
                body: body.clone(),
                ca_pem: self.ca_pem.as_deref(),
                limit: self.limit,
                most,
                at: Timestamp(u64::try_from(now.as_millisecond()).unwrap_or_default()),
            };
            let error = match self.courier.transfer(request).await {
                Ok(answer) => match refusal(&answer, most != MOST_BYTES, &hidden) {
                    None => return Ok(answer),
                    Some(error) => error,
                },
                Err(failed) => unanswered(failed, self.bucket.base_url(), &hidden),
            };
            match pauses.next() {
                Some(pause) if error.kind == StoreFailureKind::Passing => sleep(pause).await,
                _ => return Err(error),
            }
        }
    }

    /// Returns what a server may quote, and no error may show.
    fn secrets(&self, signature: Option<String>) -> Vec<Secret> {
        let own = [Some(self.credentials.secret()), self.credentials.token(), signature.as_deref()];
        own.into_iter().flatten().map(Secret::new).collect()
    }
}
