//! Reads the data of records that other servers and programs send.
//!
//! Invariant: data that are stored in wire format stand alone, so their names are never compressed
//! (RFC 3597, 4).

use holdfast_types::spec::{Kind, RecordData};
use holdfast_types::zone::rdata::{Reader, Unread, record_data};

/// Types that are stored in wire format, and whose names may arrive compressed.
///
/// Each has the number of its leading bytes, then of its texts, then of its names. They are MD, MF,
/// MB, MG, MR, MINFO, RP, AFSDB, RT, PX, NAPTR and KX.
const NAMED: [(u16, usize, usize, usize); 12] = [
    (3, 0, 0, 1),
    (4, 0, 0, 1),
    (7, 0, 0, 1),
    (8, 0, 0, 1),
    (9, 0, 0, 1),
    (14, 0, 0, 2),
    (17, 0, 0, 2),
    (18, 2, 0, 1),
    (21, 2, 0, 1),
    (26, 2, 0, 2),
    (35, 4, 3, 1),
    (36, 2, 0, 1),
];

/// Reads the data of a record of this type, which must fill the reader. Errors: the data is
/// invalid.
pub(crate) fn read_data(kind: Kind, mut data: Reader<'_>) -> Result<RecordData, Unread> {
    let Some(&(_, bytes, texts, names)) = NAMED.iter().find(|(named, ..)| *named == kind.0) else {
        return record_data(kind, data);
    };
    let mut whole = data.take(bytes)?.to_vec();
    for _ in 0..texts {
        let length = data.u8()?;
        whole.push(length);
        whole.extend_from_slice(data.take(length.into())?);
    }
    for _ in 0..names {
        whole.extend(full_name(&mut data)?);
    }
    match data.is_empty() {
        true => Ok(RecordData::Other { kind, data: whole.into() }),
        false => Err(Unread::Malformed),
    }
}

/// Reads a name in wire format. An uncompressed name keeps its case.
fn full_name(data: &mut Reader<'_>) -> Result<Vec<u8>, Unread> {
    let (mut unread, begin) = (*data, data.at());
    let name = data.name()?.to_wire();
    let length = data.at() - begin;
    // A pointer has 2 bytes, and the name that it stands for has 1, or at least 3.
    if name.len() == length { Ok(unread.take(length)?.to_vec()) } else { Ok(name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_stored_data_are_spelled_out() {
        // `a.test` stands at 0, and `test` at 2.
        let before = b"\x01a\x04test\0";
        for (kind, data, whole) in [
            (7, &b"\x01B\xc0\x02"[..], &b"\x01b\x04test\0"[..]),
            (8, b"\x01B\x04Test\0", b"\x01B\x04Test\0"),
            (14, b"\xc0\x00\x01C\0", b"\x01a\x04test\0\x01C\0"),
            (17, b"\0\xc0\x02", b"\0\x04test\0"),
            (18, b"\0\x01\xc0\x00", b"\0\x01\x01a\x04test\0"),
            (35, b"\0\x01\0\x02\x01u\0\0\xc0\x02", b"\0\x01\0\x02\x01u\0\0\x04test\0"),
        ] {
            let message = [&before[..], data].concat();
            let read = read_data(Kind(kind), Reader::new(&message, before.len()));
            assert_eq!(
                read,
                Ok(RecordData::Other { kind: Kind(kind), data: whole.to_vec().into() })
            );
            for wrong in [&message[..message.len() - 1], &[&message[..], b"\0"].concat()] {
                let read = read_data(Kind(kind), Reader::new(wrong, before.len()));
                assert_eq!(read, Err(Unread::Malformed), "{kind}");
            }
        }
    }
}
