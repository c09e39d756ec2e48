//! What an error of PostgreSQL or PgBouncer says about the server.

use crate::attribution::Stop;
use crate::kind::database::{
    misconfigured, overloaded_error, printable, unhealthy, unwritable_error,
};

/// PgBouncer gives this SQLSTATE to all its errors and to those that it forwards, so only their texts differ.
const PGBOUNCER_SQLSTATE: &str = "08P01";
const ACCOUNT_TEXTS: &[&str] = &[
    "authentication failed",
    "certificate",
    "does not exist",
    "login rejected",
    "max_user_client_connections",
    "no such database",
    "no such user",
    "not allowed",
    "not permitted to log in",
    "password",
    "permission denied",
    "pg_hba.conf",
    "SSL required",
    "TLS connection required",
    "too many connections for role",
    "use SHOW HELP",
];
const OVERLOAD_TEXTS: &[&str] =
    &["max_client_conn", "max_db_client_connections", "connection slots", "too many c"];

/// Classifies the body of an `ErrorResponse`.
pub(super) fn server_error(body: &[u8]) -> Stop {
    let field = |tag: u8| {
        let found = body.split(|byte| *byte == 0).find(|field| field.first() == Some(&tag));
        found.map(|field| printable(&field[1..])).unwrap_or_default()
    };
    let code = field(b'C');
    let message = field(b'M');
    let detail = format!("{message} (SQLSTATE {code})");
    let mentions = |texts: &[&str]| texts.iter().any(|text| message.contains(text));
    // The source location tells errors with one SQLSTATE apart, in any language.
    let routine = field(b'R');
    let is_of_storage = matches!(&*code, "53100" | "58030")
        || matches!(&*field(b'F'), "fd.c" | "buffile.c")
        || matches!(&*routine, "write_item" | "write_relcache_init_file");
    match &*code {
        PGBOUNCER_SQLSTATE if mentions(ACCOUNT_TEXTS) => misconfigured(detail),
        PGBOUNCER_SQLSTATE if mentions(OVERLOAD_TEXTS) => overloaded_error(detail),
        // The role's own connection limit, temp_file_limit and timeouts.
        "53300" if routine == "InitializeSessionUserId" => misconfigured(detail),
        "53400" | "57014" | "57P05" => misconfigured(detail),
        "53000" | "53200" | "53300" => overloaded_error(detail),
        // The name of the file is left out, because it changes with each probe.
        _ if is_of_storage => {
            let cause = message.rsplit(": ").next().unwrap_or_default();
            unwritable_error(format!("the server cannot write: {cause} (SQLSTATE {code})"))
        }
        // An unsupported function, an invalid setting, authorization, an unknown database, and access rules.
        _ if matches!(code.get(..2), Some("0A" | "22" | "28" | "3D" | "42")) => {
            misconfigured(detail)
        }
        _ => unhealthy(detail),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_of_the_server_fail_the_check() {
        for (fields, expected) in [
            ("C08P01|Mpassword authentication failed", "invalid"),
            ("C08P01|Mno such database: shop", "invalid"),
            ("C08P01|Mserver login has been failing, try again later", "status"),
            ("C08P01|Mno more connections allowed (max_client_conn)", "overloaded"),
            ("C28P01", "invalid"),
            ("C53300|RInitializeSessionUserId", "invalid"),
            ("C53300|RInitPostgres", "overloaded"),
            ("C53400|Ffd.c", "invalid"),
            ("C42501|Faclchk.c", "invalid"),
            ("C42501|Fbuffile.c", "unwritable"),
            ("CXX000|Ffd.c", "unwritable"),
            ("C57P03", "status"),
        ] {
            let found = match server_error(fields.replace('|', "\0").as_bytes()) {
                Stop::Fail(failure) => failure.kind.label(),
                Stop::Abstain(why) => why.kind.label(),
            };
            assert_eq!(found, expected, "{fields}");
        }
    }
}
