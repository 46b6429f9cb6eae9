#!/usr/bin/env bash
# Compares the rate of counter's Add over HTTP with the rate of kv's durable SET over the Redis
# protocol. Each program runs as three node processes on loopback, with empty files in each round.
# The programs take turns. Each load has 64 connections to the leader, one request in flight per
# connection, and 1,000 keys. The script stops the processes that it started.
#
# Usage: tests/bench/http/rate.sh build/bin [ROUNDS=3] [SECONDS=3]
# Requires wrk, redis-benchmark and curl, and the ports 7461 to 7483.
#
# Prints both rates and their ratio for each round, and then the medians. The goal is a ratio of at
# least 0.5. Fails if a request fails.
set -eu -o pipefail
bin=${1:?usage: rate.sh BIN_DIRECTORY [ROUNDS=3] [SECONDS=3]} rounds=${2:-3} seconds=${3:-3}
work=$(mktemp -d) pids=()
finish() { [ ${#pids[@]} = 0 ] || { kill -KILL "${pids[@]}"; wait "${pids[@]}"; } 2>/dev/null || true; pids=(); }
trap 'finish; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
fail() { echo "$1" >&2; exit 1; }

start_cluster() { # PROGRAM: starts three nodes, and sets `leader` to the number of the leader.
  local i
  rm -rf "$work/data"
  {
    printf '[cluster]\nname = "rate"\n[service.%s]\nreplication = "leader-follower"\n' "$1"
    for i in 1 2 3; do
      printf '[[node]]\nname = "n%s"\naddress = "127.0.0.1:746%s"\nadmin = "127.0.0.1:747%s"\n' $i $i $i
      printf 'data = "%s"\n' "$work/data/$i"
      [ "$1" != kv ] || printf 'redis = "127.0.0.1:748%s"\n' $i
    done
  } >"$work/cluster.toml"
  for i in 1 2 3; do "$bin/$1" run --config "$work/cluster.toml" --node n$i >"$work/log$i" 2>&1 & pids+=($!); done
  for _ in $(seq 300); do
    sleep 0.1
    curl -sf -o /dev/null -o /dev/null -o /dev/null --fail-early "http://127.0.0.1:747"{1,2,3}/readyz || continue
    leader=$(curl -s http://127.0.0.1:7471/api/v1/status | sed -nE 's/.*"leader":"n([123])".*/\1/p')
    [ -z "$leader" ] || return 0
  done
  fail "$1 elected no leader: $(tail -n 2 "$work"/log?)"
}

# The requests are formatted once, so that wrk spends its time on the sockets.
cat >"$work/add.lua" <<'LUA'
local requests, count = {}, 0
function init()
  for i = 1, 1000 do
    requests[i] = wrk.format("POST", wrk.path .. "/key:" .. i .. "/Add", nil, '{"amount":1}')
  end
end
function request()
  count = count + 1
  return requests[count % 1000 + 1]
end
LUA

measure_http() { # Sets `http`.
  start_cluster counter
  wrk -t 1 -c 64 -d "${seconds}s" -s "$work/add.lua" "http://127.0.0.1:747$leader/api/v1/services/counter/counter" >"$work/wrk"
  ! grep -E 'Non-2xx|Socket errors' "$work/wrk" >&2 || fail "some HTTP requests failed"
  http=$(awk '/^Requests\/sec/ { printf "%d", $2 }' "$work/wrk")
  finish
}

# redis-benchmark takes a number of requests. The rate of the previous round converts the duration.
measure_redis() { # Sets `redis`.
  start_cluster kv
  redis=$(redis-benchmark -p "748$leader" -c 64 -r 1000 -t set -n $((seconds * ${redis:-60000})) --csv 2>"$work/errors" |
    awk -F '"' '$2 == "SET" { printf "%d", $4 }') || true
  [ -n "$redis" ] || fail "redis-benchmark failed: $(cat "$work/errors")"
  finish
}

median() { cut -d ' ' -f "$1" "$work/rounds" | sort -g | awk '{ v[NR] = $1 } END { print (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }
report() { printf '%-8s HTTP Add %6.0f /s   Redis SET %6.0f /s   ratio %.2f\n' "$@"; }

for round in $(seq "$rounds"); do
  if ((round % 2)); then measure_http; measure_redis; else measure_redis; measure_http; fi
  ratio=$(awk "BEGIN { print $http / $redis }")
  echo "$http $redis $ratio" >>"$work/rounds"
  report "round $round" "$http" "$redis" "$ratio"
done
report median "$(median 1)" "$(median 2)" "$(median 3)"
