"""Settle a gateway's unknown outcomes from an export of the requests that your service received.

The export has one JSON object per line, such as:

  {"tenant": "acme", "key": "po-1", "status": 201, "body": {"payment": "py_1"}}

If the export comes from a log, check that it's complete. A log lists requests as they finish, so
cutting it off can drop a slow request from between two others, and that one would be paid again.

Nothing changes without --apply, and the script is safe to rerun. It exits with status 1 if it may
have left an outcome unknown. It needs Python 3.11, the idem command, and IDEM_STORE. See
docs/how-to/clear-an-outage.md.
"""

import argparse
import hashlib
import json
import re
import subprocess
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import NamedTuple

# Adapt this. It's the longest that a request can take to show up in the export.
MAX_IN_FLIGHT = timedelta(minutes=10)

# Stop adapting. The rest is the same for every service.

# How many records one idem command reads. Only one such page is in memory at a time.
PAGE_SIZE = 10_000


class Request(NamedTuple):
    """What a row and a record have in common. The export doesn't know the host."""

    path: str | None  # None unless the export has paths
    principal: str
    key: str


class Response(NamedTuple):
    status: int
    body: object


@dataclass
class Export:
    responses: dict[Request, list[Response]] = field(default_factory=lambda: defaultdict(list))
    tenants: dict[str, str | None] = field(default_factory=dict)  # by principal
    has_paths: bool = False

    def request_of(self, record):
        route, caller = record["scopes"]
        path = route.partition(" ")[2] if self.has_paths else None
        return Request(path, caller.split(" ")[0], bare_key(record["key"]))


@dataclass
class Evidence:
    """What the route's records reveal about the export."""

    records_per_request: Counter = field(default_factory=Counter)
    any_unknown_matches: bool = False
    strays: list[Request] = field(default_factory=list)  # rows that have no record

    # When the oldest and the newest of the export's requests began.
    oldest: datetime = datetime.max.replace(tzinfo=UTC)
    newest: datetime = datetime.min.replace(tzinfo=UTC)


def parse_time(text):
    value = datetime.fromisoformat(text)
    if value.tzinfo is None:
        raise argparse.ArgumentTypeError(f"{text} needs a time zone, as in 2026-12-18T09:00Z")
    return value


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("route", help="as idem list shows it, or with wildcards: 'POST /accounts/{id}/payouts'")
    parser.add_argument("export", help="the file with the requests")
    parser.add_argument("--since", type=parse_time, required=True, help="when the export begins, with a time zone")
    parser.add_argument("--until", type=parse_time, required=True, help="when the export ends, with a time zone")
    parser.add_argument("--apply", action="store_true", help="record the outcomes instead of doing a dry run")
    parser.add_argument(
        "--allow-no-match",
        action="store_true",
        help="record requests as not run even if the export looks misspelled or may be cut off; "
        "if it is, they're paid twice",
    )
    args = parser.parse_args()
    if args.until > datetime.now(UTC):
        sys.exit("--until is in the future; check its time zone")
    return args


def bare_key(key):
    """Remove the quotes that some clients put around the header's value."""
    return key.strip(' "')


def exact_float(text):
    if Decimal(repr(float(text))) != Decimal(text):
        raise ValueError(f"{text} would be rounded, so write the body as a string")
    return float(text)


def parse_row(line):
    """Return the tenant, the request, and the response in one line of the export."""
    try:
        row = json.loads(line, parse_float=exact_float)
    except json.JSONDecodeError as error:
        raise ValueError(f"it's cut off or isn't a JSON object ({error.msg}); write one object per line") from None
    if not isinstance(row, dict) or not {"tenant", "key", "status", "body"} <= row.keys():
        raise ValueError('expected an object with "tenant", "key", "status", and "body"')

    tenant, key, path = row["tenant"], row["key"], row.get("path")
    if not (isinstance(key, str) and isinstance(tenant, str | None) and isinstance(path, str | None)):
        raise ValueError("the tenant, the key, and any path must be strings")
    if not re.fullmatch("[2-5][0-9][0-9]", str(row["status"])):
        raise ValueError(f"invalid status {row['status']!r}; must be an HTTP status from 200 to 599")

    principal = "host" if tenant is None else hashlib.sha256(tenant.encode()).hexdigest()
    return tenant, Request(path, principal, bare_key(key)), Response(int(row["status"]), row["body"])


def read_export(name):
    try:
        with open(name, encoding="utf-8-sig") as file:
            lines = list(file)
    except OSError as error:
        sys.exit(f"cannot read the export: {error}")
    except UnicodeDecodeError:
        sys.exit("the export isn't UTF-8; save it again with that encoding")

    export = Export()
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            tenant, request, response = parse_row(line)
        except (ArithmeticError, ValueError) as error:
            sys.exit(f"line {number} of the export: {error}")

        has_path = request.path is not None
        if export.responses and has_path != export.has_paths:
            sys.exit(f'line {number} of the export: give either every row a "path", or none')
        export.has_paths = has_path
        export.tenants[request.principal] = tenant
        export.responses[request].append(response)
    return export


def list_records(*filters):
    """Yield the gateway's records. Redis may return one twice."""
    after = ""
    while True:
        command = ["idem", "list", "--operation=gateway", f"--scan={PAGE_SIZE}", "--limit=100000000", "--json"]
        try:
            # Standard error is shown only after a failure, because every page warns that it's partial.
            listed = subprocess.run([*command, *filters, f"--after={after}"], capture_output=True, encoding="utf-8")
        except OSError as error:
            sys.exit(f"cannot run the idem command: {error}")
        if listed.returncode != 0:
            sys.exit(listed.stderr.strip() or f"idem list failed with status {listed.returncode}")

        page = json.loads(listed.stdout)
        yield from page["records"]
        after = page.get("next")
        if not after:
            return


def name_of(record):
    return *record.get("scopes", []), record["key"]


def is_on_route(record, route):
    """Report whether the record is on the route, in which a wildcard such as {id} stands for one path segment."""
    pattern = "[^/]+".join(re.escape(text) for text in re.split(r"\{\w+\}", route))
    scopes = record.get("scopes", [])
    return len(scopes) == 2 and re.fullmatch(pattern, scopes[0]) is not None


def gather_evidence(args, export, unknown):
    """Compare the export with all of the route's records, and exit if it's certainly incomplete."""
    evidence = Evidence()
    unknown_requests = {export.request_of(record) for record in unknown}
    evidence.any_unknown_matches = not unknown_requests.isdisjoint(export.responses)

    has_records = False
    names = set()  # only of the records that matter, so that memory doesn't grow with the store
    absent = {}
    for record in list_records():
        if not is_on_route(record, args.route):
            continue
        has_records = True
        request = export.request_of(record)
        began = parse_time(record["claimedAt"])
        is_exported = request in export.responses

        if (is_exported or request in unknown_requests) and name_of(record) not in names:
            names.add(name_of(record))
            evidence.records_per_request[request] += 1
        if is_exported and args.since < began < args.until:
            evidence.oldest = min(evidence.oldest, began)
            evidence.newest = max(evidence.newest, began)
        if not is_exported and record["status"] == "succeeded" and args.since < began < args.until - MAX_IN_FLIGHT:
            absent[name_of(record)] = began

    if not has_records:
        sys.exit("the store has no records for this route; check IDEM_STORE, and write an ID in the path as {id}")

    evidence.strays = [request for request in export.responses if request not in evidence.records_per_request]
    for request in evidence.strays:
        where = f" at {request.path!r}" if export.has_paths else ""
        tenant = export.tenants[request.principal]
        print(f"no record has the key {request.key!r} for the tenant {tenant!r}{where}", file=sys.stderr)

    if absent:
        example = min(absent, key=absent.get)
        sys.exit(
            f"nothing was changed because the export is incomplete: it lacks {len(absent)} of the requests that "
            f"succeeded, starting with {example[-1]!r} at {absent[example].isoformat()}; "
            "export every request between --since and --until"
        )
    return evidence


def reason_to_leave(record, args, export, evidence):
    """Return why the export doesn't prove what happened to the request, or None if it does."""
    request = export.request_of(record)
    responses = export.responses.get(request, [])
    began = parse_time(record["claimedAt"])
    is_covered = args.since < began and parse_time(record["endedAt"]) + MAX_IN_FLIGHT < args.until

    if "hex" in record:
        return "its key needs idem resolve --hex"
    if evidence.records_per_request[request] > 1:
        return 'another host or path has the same tenant and key; for paths, add "path" to the rows'
    if len(responses) > 1:
        return "the export lists it more than once"
    if responses and responses[0].status < 300:
        return None
    if not is_covered:
        return "the export doesn't cover its last run"
    if responses or args.allow_no_match:
        return None

    # The request would be recorded as not run, so rule out other reasons for its absence.
    if not evidence.any_unknown_matches:
        return "no key matches, so check the export"
    if request.principal not in export.tenants:
        return "its tenant isn't in the export"
    if evidence.strays:
        return "it may be one of the export's rows that have no record"
    if not evidence.oldest < began < evidence.newest:
        return "the export may be cut off, because it needs both an earlier and a later request"
    return None


def settle(record, args, export):
    """Record the request's outcome, unless this is a dry run, and describe the result."""
    result = "not run"
    outcome = ["--not-run"]
    if responses := export.responses.get(export.request_of(record)):
        status, body = responses[0]
        result = f"HTTP {status}"
        outcome = [f"--http-status={status}"]
        if body is not None:
            outcome.append("--http-body=" + (body if isinstance(body, str) else json.dumps(body)))
    if not args.apply:
        return "dry run: " + result

    command = ["idem", "resolve", "--operation=gateway", *(f"--scope={scope}" for scope in record["scopes"])]
    command += [f"--fence={record['fence']}", "--if-status=unknown", f"--why=export {args.export}", "--yes"]
    # The gateway has only HTTP requests, and on Redis, checking that would scan the store for each key.
    command.append("--no-check")
    try:
        resolved = subprocess.run([*command, *outcome, "--", record["key"]], stdout=subprocess.DEVNULL)
    except (OSError, ValueError) as error:
        print(error, file=sys.stderr)
        return "LEFT: its body may need idem resolve --http-body-file"
    return {0: result, 4: "LEFT: it changed in the meantime"}.get(resolved.returncode, "LEFT: idem failed")


def main():
    args = parse_arguments()
    export = read_export(args.export)
    all_unknown = {name_of(record): record for record in list_records("--status=unknown")}
    unknown = [record for record in all_unknown.values() if is_on_route(record, args.route)]
    evidence = gather_evidence(args, export, unknown)

    counts = Counter()
    if len(all_unknown) > len(unknown):
        counts["LEFT: on another route"] = len(all_unknown) - len(unknown)

    # The missing requests go first, so that some keys still match if you rerun after a crash.
    unknown.sort(key=lambda record: export.request_of(record) in export.responses)
    for record in unknown:
        reason = reason_to_leave(record, args, export, evidence)
        result = "LEFT: " + reason if reason else settle(record, args, export)
        print(json.dumps(name_of(record)), result, flush=True)
        counts[result] += 1

    print(dict(counts))
    return 1 if any(result.startswith("LEFT") for result in counts) else 0


if __name__ == "__main__":
    sys.exit(main())
