#!/usr/bin/env bash
# Measures how a multi-writer replica catches up by a snapshot: the time, the peak memory, and
# whether /healthz answers throughout.
#
# The script starts three kv nodes on loopback, stops the third node, and loads records until the
# other nodes have compacted the entries that the third node lacks. The script then starts the third
# node (the receiver) and polls its /healthz every 50 ms until the receiver has all records. The
# reference for the receiver's memory is the second node, which has received the same records without
# a snapshot. The script stops the processes that it started, and removes its directory under TMPDIR.
#
# Usage: tests/bench/kv/multi_writer_catch_up.sh build/bin [MIB=1024] [PATTERN=leader-leader] [RECORD=1024]
# MIB is the size of all keys and values. PATTERN is leader-leader or leaderless. RECORD is the size
# of one key and its value in bytes. The [log] sizes scale with MIB, and equal the defaults at 1024.
# The nodes need about 5 times MIB of memory and 10 times MIB of disk space.
set -eu
bin=${1:?usage: multi_writer_catch_up.sh BIN [MIB=1024] [PATTERN=leader-leader] [RECORD=1024]}
mib=${2:-1024} pattern=${3:-leader-leader} record_bytes=${4:-1024}
bytes=$((mib << 20)) records=$(((mib << 20) / record_bytes))
[ -x "$bin/kv" ] || { echo "there is no $bin/kv: build it first" >&2; exit 1; }
work=$(mktemp -d) pids=() poller=
trap '{ kill -KILL "${pids[@]}" $poller; wait "${pids[@]}" $poller; } 2>/dev/null || true; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

fail() { echo "$1" >&2; tail -n 10 "$work"/*.log >&2; exit 1; }
start() { "$bin/kv" run --config "$work/cluster.toml" --node "n$1" >>"$work/n$1.log" 2>&1 & pids[$1]=$!; }
stop() { kill "${pids[$1]}"; wait "${pids[$1]}" || fail "n$1 did not stop cleanly"; unset "pids[$1]"; }
get() { curl -sf --max-time 5 "http://127.0.0.1:749$1$2"; } # NODE PATH
is_ready() { get "$1" /readyz >/dev/null; }
has_all_records() { get "$1" /api/v1/status | grep -qE "\"records\": ?\"?$records\b"; }
memory_kib() { awk -v field="$2:" '$1 == field { print $2 }' "/proc/${pids[$1]}/status"; } # NODE FIELD
wait_until() { # COMMAND...: fails after 10 minutes, or as soon as a node has exited.
  local deadline=$((SECONDS + 600)) pid
  until "$@"; do
    for pid in "${pids[@]}"; do kill -0 "$pid" 2>/dev/null || fail "a node has exited"; done
    [ $SECONDS -lt $deadline ] || fail "timed out waiting for: $*"
    sleep 0.1
  done
}
poll_health() { # Prints the HTTP status and the seconds of each poll. A poll fails after 1 s.
  until [ -e "$work/stop-polling" ]; do
    curl -s -o /dev/null --max-time 1 -w '%{http_code} %{time_total}\n' http://127.0.0.1:7493/healthz || true
    sleep 0.05
  done
}
load() { # Sets distinct 16-byte keys. Each value is a random slice of a random text.
  awk -v records="$records" -v size=$((record_bytes - 16)) 'BEGIN {
    while (length(text) < size + 65536) text = text sprintf("%c", 33 + int(rand() * 90))
    for (i = 0; i < records; i++)
      printf "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$%d\r\n%s\r\n", i, size, substr(text, 1 + int(rand() * 65536), size)
  }' | redis-cli -p 7501 --pipe >"$work/load.log" 2>&1 || fail "the load failed"
}

{ printf '[cluster]\nname = "catch-up"\nprofile = "local"\n'
  printf '[service.kv]\nfailover = "active-active"\nreplication = "%s"\n' "$pattern"
  printf '[log]\nsnapshot_bytes = %d\nretain_bytes = %d\nsegment_bytes = %d\n' $((bytes / 8)) $((bytes / 16)) $((bytes / 64))
  for i in 1 2 3; do
    printf '[[node]]\nname = "n%d"\naddress = "127.0.0.1:748%d"\nadmin = "127.0.0.1:749%d"\nredis = "127.0.0.1:750%d"\ndata = "%s/n%d"\n' $i $i $i $i "$work" $i
  done
} >"$work/cluster.toml"
for i in 1 2 3; do start $i; done
for i in 1 2 3; do wait_until is_ready $i; done
empty=$(memory_kib 3 VmRSS)
stop 3
load
for i in 1 2; do wait_until has_all_records $i; done

started=$(date +%s.%N)
start 3
wait_until get 3 /healthz >/dev/null
poll_health >"$work/polls" & poller=$!
wait_until has_all_records 3
wait_until is_ready 3
ended=$(date +%s.%N)
sleep 5 # The peak and the polls include the receiver's compaction after the transfer.
touch "$work/stop-polling"
wait $poller
poller=
peak=$(memory_kib 3 VmHWM)
grep "installed a snapshot" "$work/n3.log" || fail "n3 caught up from the log, not by a snapshot"
[ "$(redis-cli -p 7503 DBSIZE)" = "$records" ] || fail "DBSIZE at n3 is not $records"

reference=$(memory_kib 2 VmRSS)

awk -v pattern="$pattern" -v started="$started" -v ended="$ended" -v records="$records" -v raw=$((records * record_bytes / 1024)) \
    -v empty="$empty" -v peak="$peak" -v reference="$reference" '
  { failed += $1 != 200; if ($2 > slowest) slowest = $2 }
  END {
    printf "%s: caught up with %d records in %.1f s\n", pattern, records, ended - started
    printf "keys and values:       %7.1f MiB\n", raw / 1024
    printf "RSS of an empty node:  %7.1f MiB\n", empty / 1024
    printf "RSS of a peer:         %7.1f MiB\n", reference / 1024
    printf "peak RSS of receiver:  %7.1f MiB = %.2f x RSS of a peer = %.2f x keys and values\n", peak / 1024, peak / reference, peak / raw
    printf "/healthz: %d of %d polls failed, the slowest took %.0f ms\n", failed, NR, slowest * 1000
  }' "$work/polls"
