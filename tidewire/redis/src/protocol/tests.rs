//! Tests of the wire format. The expected texts are those of Redis 7.0, except where Tidewire's own limits apply.

use tidewire_core::random::Random;
use tidewire_core::testing::{Seeds, mutate};

use super::number::format_double;
use super::reply::MAX_REPLY_BYTES;
use super::{Protocol, ReplyWriter, RequestLimits, RequestParser, parse_integer};
use crate::error::CommandError;

/// The complete commands of an input, and the error that ends it.
type Parsed = (Vec<Vec<Vec<u8>>>, Option<String>);

/// Parses input that arrives in pieces, and checks the memory bounds after each step.
fn parse(input: &[u8], limits: RequestLimits, mut piece: impl FnMut() -> usize) -> Parsed {
    let (mut parser, mut buffer, mut commands) = (RequestParser::default(), Vec::new(), Vec::new());
    let mut rest = input;
    loop {
        let parsed = parser.parse(&mut buffer, limits);
        assert!(parser.memory() <= 2048 + 8 * buffer.len(), "too much memory for {}", input.escape_ascii());
        match parsed {
            Ok(Some(length)) => {
                // The pieces of an oversized command depend on the splits, so only its error is kept.
                if !parser.is_skipping() {
                    commands.push(parser.args(&buffer[..length]).iter().map(<[u8]>::to_vec).collect());
                }
                if let Some(error) = parser.take_refusal() {
                    commands.push(vec![error.text().to_vec()]);
                }
                buffer.drain(..length);
            }
            Ok(None) if rest.is_empty() => return (commands, None),
            Ok(None) => {
                assert!(buffer.len() < limits.command_bytes, "no limit for {}", input.escape_ascii());
                let (next, later) = rest.split_at(piece().min(rest.len()));
                buffer.extend_from_slice(next);
                rest = later;
            }
            Err(error) => return (commands, Some(String::from_utf8_lossy(error.text()).into_owned())),
        }
    }
}

fn usual_limits() -> RequestLimits {
    RequestLimits::new(1 << 20, 4 << 20)
}

#[test]
fn inline_commands_follow_the_quoting_rules_of_redis() {
    let cases: [(&str, &[&str]); 6] = [
        ("  set\ta  b \r", &["set", "a", "b"]),
        (r#"get a"b c" """#, &["get", "ab c", ""]),
        (r#"echo 'a\'b\n"'"#, &["echo", "a'b\\n\""]),
        (r#"echo "\x4g\q\x41\n\"\\""#, &["echo", "x4gqA\n\"\\"]),
        (r"echo a\n", &["echo", "a\\n"]),
        ("\r", &[]),
    ];
    for (line, words) in cases {
        let words: Vec<Vec<u8>> = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        assert_eq!(
            parse(format!("{line}\n").as_bytes(), usual_limits(), || 1),
            (vec![words], None),
            "{line}"
        );
    }
}

#[test]
fn malformed_and_oversized_requests_fail_before_their_data_arrives() {
    let (long, usual, early) = ("1".repeat(70_000), usual_limits(), RequestLimits::UNAUTHENTICATED);
    for (input, limits, problem) in [
        ("get \"a\r\n", usual, "unbalanced quotes in request"),
        ("get 'a'b\r\n", usual, "unbalanced quotes in request"),
        ("*1\r\n+a", usual, "expected '$', got '+'"),
        ("*01\r\n", usual, "invalid multibulk length"),
        ("*1\n", usual, "invalid multibulk length"),
        ("*2147483648\r\n", usual, "invalid multibulk length"),
        ("*1\r\n$3\r\nabcPING\r\n", RequestLimits::new(2, 120), "invalid bulk length"),
        ("*1\r\n$-1\r\n", usual, "invalid bulk length"),
        ("*1\r\n$3\r\nPING\r\n", usual, "invalid bulk length"),
        ("*1\r\n$536870913\r\n", usual, "invalid bulk length"),
        (long.as_str(), usual, "too big inline request"),
        (format!("*{long}").as_str(), usual, "too big mbulk count string"),
        (format!("*1\r\n${long}").as_str(), usual, "too big bulk count string"),
        ("*11\r\n", early, "unauthenticated multibulk length"),
        ("*1\r\n$16385\r\n", early, "unauthenticated bulk length"),
        (&long[..20_000], early, "too big inline request"),
    ] {
        // One byte at a time would take minutes if the parser searched a long line again and again.
        let error = parse(input.as_bytes(), limits, || 1).1.unwrap_or_default();
        assert!(error.starts_with(&format!("ERR Protocol error: {problem}")), "{input:.30}: {error}");
    }
}

#[test]
fn an_oversized_command_is_skipped_exactly_to_its_end() {
    let (large, medium) = (vec![b'*'; 500], vec![b'v'; 40]);
    let too_large = "ERR a command can have at most 120 bytes (log.pending_bytes)";
    for (command, error) in [
        (
            vec![b"SET".to_vec(), large.clone(), Vec::new(), large],
            "ERR an argument can have at most 50 bytes (limits.max_record_bytes)",
        ),
        (vec![medium; 3], too_large),
        // The limit falls within the header of the last argument.
        (vec![vec![b'v'; 50]; 3], too_large),
        (vec![Vec::new(); 21], too_large),
    ] {
        let input = [encode(&command, false), b"PING\r\n".to_vec()].concat();
        for piece in [1, 7, usize::MAX] {
            let expected = vec![vec![error.as_bytes().to_vec()], vec![b"PING".to_vec()]];
            assert_eq!(parse(&input, RequestLimits::new(50, 120), || piece), (expected, None));
        }
    }
}

fn below(random: &Random, bound: usize) -> usize {
    usize::try_from(random.below(bound as u64)).expect("below a length")
}

/// Returns random bytes, half of which mean something to the parser.
fn noise(random: &Random, max: usize) -> Vec<u8> {
    const SPECIAL: &[u8] = b"*$\r\n\r\n-0129 \"'\\x";
    let byte =
        |_| if random.chance(0.5) { SPECIAL[below(random, SPECIAL.len())] } else { random.next_u64() as u8 };
    (0..below(random, max)).map(byte).collect()
}

fn encode(command: &[Vec<u8>], is_inline: bool) -> Vec<u8> {
    let mut out = if is_inline { Vec::new() } else { format!("*{}\r\n", command.len()).into_bytes() };
    for argument in command {
        if is_inline {
            out.extend(format!("\"{}\" ", argument.escape_ascii()).bytes());
        } else {
            out.extend([format!("${}\r\n", argument.len()).as_bytes(), argument, b"\r\n"].concat());
        }
    }
    out.extend(if is_inline { "\r\n" } else { "" }.bytes());
    out
}

#[test]
fn no_bytes_make_the_redis_parser_panic_take_memory_or_depend_on_splits() {
    let claim = "no_bytes_make_the_redis_parser_panic_take_memory_or_depend_on_splits";
    let mut seeds = Seeds::fixed(claim, 20);
    while let Some(seed) = seeds.next() {
        let random = Random::from_seed(seed);
        for _ in 0..100 {
            let command =
                |_| -> Vec<Vec<u8>> { (0..below(&random, 6)).map(|_| noise(&random, 24)).collect() };
            let commands: Vec<Vec<Vec<u8>>> = (0..1 + below(&random, 4)).map(command).collect();
            let valid: Vec<u8> =
                commands.iter().flat_map(|command| encode(command, random.chance(0.3))).collect();
            assert_eq!(parse(&valid, usual_limits(), || 1 + below(&random, 9)), (commands, None));

            let tight = RequestLimits::new(below(&random, 30), below(&random, 120));
            for input in [mutate(&valid, &valid, &random), noise(&random, 200), valid] {
                let limits = [usual_limits(), RequestLimits::UNAUTHENTICATED, tight][below(&random, 3)];
                let whole = parse(&input, limits, || usize::MAX);
                let split = parse(&input, limits, || 1 + below(&random, 9));
                assert_eq!(whole, split, "{limits:?}: {}", input.escape_ascii());
            }
        }
        seeds.did(400);
    }
}

#[test]
fn numbers_have_the_forms_of_redis() {
    for number in [0, 7, -12, i64::MAX, i64::MIN] {
        assert_eq!(parse_integer(number.to_string().as_bytes()), Some(number));
    }
    for text in ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "9223372036854775808", "99999999999999999999"]
    {
        assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
    }
    for (number, text) in [
        (1.1, "1.1000000000000001"),
        (-2.5, "-2.5"),
        (100.0, "100"),
        (0.0001, "0.0001"),
        (0.00001, "1.0000000000000001e-05"),
        (1e16, "10000000000000000"),
        (1e17, "1e+17"),
        (1.234_567_890_123_456_8e17, "1.2345678901234568e+17"),
        (f64::MAX, "1.7976931348623157e+308"),
        (f64::NEG_INFINITY, "-inf"),
    ] {
        assert_eq!(format_double(number), text);
    }
}

#[test]
fn each_value_is_encoded_for_the_protocol_of_the_connection() {
    for (protocol, expected) in [
        (Protocol::Resp2, "*2|*2|$-1|*-1|$3|1.5|$1|a|:-9223372036854775808|-ERR a  b|"),
        (Protocol::Resp3, "%1|~2|_|_|,1.5|=5|txt:a|:-9223372036854775808|-ERR a  b|"),
    ] {
        let mut reply = ReplyWriter::new(protocol);
        reply.map(1);
        reply.set(2);
        reply.null();
        reply.null_array();
        reply.double(1.5);
        reply.text("a");
        reply.integer(i64::MIN);
        reply.error(&CommandError::new("a\r\nb"));
        assert_eq!(String::from_utf8_lossy(reply.as_bytes()).replace("\r\n", "|"), expected);
    }
}

#[test]
fn a_reply_over_the_limit_becomes_an_error_and_its_neighbors_stay() {
    let (mut reply, value) = (ReplyWriter::default(), vec![0_u8; 1 << 20]);
    reply.ok();
    reply.begin();
    for _ in 0..200 {
        reply.bulk(&value);
    }
    assert!(reply.current_len() <= MAX_REPLY_BYTES);
    assert!(!reply.finish("hgetall", Ok(())));
    reply.integer(1);
    let expected = "+OK\r\n-ERR the reply would be larger than 64 MiB; use HSCAN\r\n:1\r\n";
    assert_eq!(String::from_utf8_lossy(reply.as_bytes()), expected);
}
