#include "tests/swarm/tally_history.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::swarm {
namespace {

using namespace std::chrono_literals;
using read_level = read_policy::kind;

int executions_in(std::int64_t value, int digit) {
  return static_cast<int>((value >> (2 * digit)) & 3);
}

/// Returns true if the value `later` has all writes of the value `earlier`.
bool includes(std::int64_t later, std::int64_t earlier) {
  const auto present = [](std::int64_t value) { return (value | value >> 1) & 0x5555555555555555; };
  return (present(earlier) & ~present(later)) == 0;
}

std::string describe(const tally_operation& op) {
  std::string digits;
  for (auto rest = op.value; rest > 0; rest >>= 2) digits += std::to_string(rest & 3);
  return fmt::format("\n  {} at {} ({}, {}) from {:.6f} to {:.6f}: {}{}",
                     op.digit ? fmt::format("write {}", *op.digit) : "read", op.node,
                     name_of(op.acknowledge), to_string(op.reads), op.invoked_at / 1.0s,
                     op.completed_at / 1.0s, digits, op.error);
}

bool is_raft(const tally_promises& promised) {
  return promised.pattern == replication_pattern::leader_follower;
}

/// The digits of the writes that a request may miss although they have got that far.
struct missable_writes {
  std::int64_t at_one_replica = 0;
  std::int64_t at_quorum = 0;

  std::int64_t at(acknowledgement level) const {
    return level == acknowledgement::async ? at_one_replica : at_quorum;
  }
};

/// Returns false if `op` may have seen writes that a change of the leader undoes.
bool has_lasting_result(const tally_operation& op, const tally_promises& promised) {
  return op.outcome == outcome_kind::done &&
         (op.acknowledge != acknowledgement::async || !is_raft(promised));
}

/// Returns true if `op` has asked a majority, and has seen only what a majority stores.
bool reads_quorum(const tally_operation& op, const tally_promises& promised) {
  if (promised.pattern == replication_pattern::leader_leader || !promised.has_fresh_reads)
    return false;
  return (op.reads.mode == read_level::linearizable || op.reads.mode == read_level::quorum ||
          op.reads.mode == read_level::all) &&
         (op.acknowledge != acknowledgement::async || (!is_raft(promised) && !op.digit));
}

/// Returns true if the levels promise that `reader` sees the durable `write`.
bool must_see(const tally_operation& reader, const tally_operation& write,
              const tally_promises& promised) {
  if (reader.follows == &write) return true;
  if (write.completed_at >= reader.invoked_at || write.acknowledge == acknowledgement::async ||
      promised.pattern == replication_pattern::leader_leader)
    return false;
  // A tenth covers the drift of the clock that measures the staleness.
  if (reader.reads.mode == read_level::bounded && promised.has_fresh_reads)
    return reader.invoked_at - write.completed_at > reader.reads.staleness * 11 / 10;
  return reads_quorum(reader, promised);
}

/// Returns the rule that `second` breaks in view of `first`, or null. Both are done.
const char* find_anomaly(const tally_operation& first, const tally_operation& second,
                         const tally_promises& promised, const missable_writes& missable) {
  if (!has_lasting_result(first, promised)) return nullptr;
  if (first.digit && executions_in(second.value, *first.digit) == 0 &&
      executions_in(missable.at(first.acknowledge), *first.digit) == 0 &&
      must_see(second, first, promised))
    return "a request has missed an acknowledged write";
  const auto seen_by_session = is_raft(promised) ? missable.at_quorum : missable.at_one_replica;
  if (second.follows == &first && !includes(second.value | seen_by_session, first.value))
    return "a session has gone back";
  if (!reads_quorum(first, promised) || !reads_quorum(second, promised) ||
      includes(second.value | missable.at_quorum, first.value))
    return nullptr;
  if (first.completed_at < second.invoked_at) return "a value has gone back";
  return is_raft(promised) && !includes(first.value | missable.at_quorum, second.value)
             ? "two values have no order"
             : nullptr;
}

}  // namespace

const tally_operation* tally_history::last_done() const {
  const tally_operation* found = nullptr;
  for (const auto& each : operations_)
    if (each.outcome == outcome_kind::done) found = &each;
  return found;
}

const tally_operation* tally_history::find_keyed_write(duration time) const {
  for (const auto& each : operations_)
    if (each.idempotency_key != 0 && each.outcome == outcome_kind::done && each.completed_at < time)
      return &each;
  return nullptr;
}

bool tally_history::is_retried(const tally_operation& write) const {
  return write.digit && std::ranges::count(operations_, write.digit, &tally_operation::digit) > 1;
}

/// The age of a retry makes up for a forgotten key, unless the retry overtakes the first attempt or
/// arrives after its own timeout.
bool tally_history::is_deduplicated(int digit, const tally_promises& promised) const {
  if (!is_raft(promised)) return false;
  if (promised.key_lifetime == duration::max()) return true;
  const auto start = std::ranges::find(operations_, digit, &tally_operation::digit)->invoked_at;
  const auto is_in_time = [&](const tally_operation& each) {
    return each.digit != digit || (each.outcome == outcome_kind::done &&
                                   each.completed_at - start <= promised.key_lifetime);
  };
  if (std::ranges::all_of(operations_, is_in_time)) return promised.has_true_ages;
  auto previous_end = duration::min();
  for (const auto& each : operations_) {
    if (each.digit != digit) continue;
    const bool has_ended = each.outcome == outcome_kind::done || each.is_forgotten;
    if (!has_ended || each.invoked_at <= previous_end) return false;
    previous_end = each.completed_at;
  }
  return promised.has_true_ages;
}

std::string tally_history::check_retry(const tally_operation& retry,
                                       const tally_promises& promised) const {
  if (!is_retried(retry) || !is_deduplicated(*retry.digit, promised)) return {};
  const auto& first = *std::ranges::find(operations_, retry.digit, &tally_operation::digit);
  if (!has_lasting_result(first, promised) || !has_lasting_result(retry, promised) ||
      first.value == retry.value ||
      executions_in(missable_digits(acknowledgement::quorum, promised), *retry.digit) > 0)
    return {};
  return "a retry has not got the first reply" + describe(first) + describe(retry);
}

std::string tally_history::check_executions(const tally_operation& reader,
                                            const tally_promises& promised) const {
  std::array<int, digits_max + 2> possible{};
  for (const auto& each : operations_)
    if (each.digit && each.outcome != outcome_kind::rejected &&
        each.invoked_at <= reader.completed_at)
      ++possible.at(static_cast<std::size_t>(*each.digit));
  for (int digit = 0; const auto attempts : possible) {
    if (executions_in(reader.value, digit) >
        (attempts > 1 && is_deduplicated(digit, promised) ? 1 : attempts)) {
      std::string text =
          attempts == 0 ? "a rejected write was executed" : "a write was executed twice";
      for (const auto& each : operations_)
        if (each.digit == digit) text += describe(each);
      return text + describe(reader);
    }
    ++digit;
  }
  return {};
}

/// A retry may get the reply of the first attempt, and an attempt without an outcome may be
/// executed at any later time.
write_span tally_history::span_of(const tally_operation& write,
                                  const tally_promises& promised) const {
  return {promised.group,
          std::ranges::find(operations_, write.digit, &tally_operation::digit)->invoked_at,
          write.outcome == outcome_kind::done ? write.completed_at : duration::max(),
          write.acknowledge, is_retried(write) ? std::string{} : write.node};
}

std::int64_t tally_history::missable_digits(acknowledgement level,
                                            const tally_promises& promised) const {
  std::int64_t digits = 0;
  for (const auto& each : operations_) {
    if (!each.digit || each.outcome == outcome_kind::rejected) continue;
    auto span = span_of(each, promised);
    // Such a write may reach a quorum long after its reply.
    if (span.level == acknowledgement::async && is_raft(promised)) span.until = duration::max();
    span.level = level;
    if (promised.excused->may_miss(span)) digits |= amount_of(*each.digit);
  }
  return digits;
}

std::string tally_history::check(const tally_promises& promised) const {
  const missable_writes missable{missable_digits(acknowledgement::async, promised),
                                 missable_digits(acknowledgement::quorum, promised)};
  for (const auto& second : operations_) {
    if (second.outcome != outcome_kind::done) continue;
    if (auto violation = check_executions(second, promised); !violation.empty()) return violation;
    if (second.digit && executions_in(second.value, *second.digit) == 0)
      return "a write has got the reply of another request" + describe(second);
    if (auto violation = check_retry(second, promised); !violation.empty()) return violation;
    if (is_retried(second)) continue;  // The reply may be that of an earlier attempt.
    for (const auto& first : operations_)
      if (const auto* rule = find_anomaly(first, second, promised, missable))
        return rule + describe(first) + describe(second);
  }
  return {};
}

write_fate tally_history::fate_of(const tally_operation& write, std::int64_t value,
                                  const tally_promises& promised) const {
  const bool needs_journal = is_raft(promised) && write.acknowledge == acknowledgement::async;
  if (promised.excused->may_lose(span_of(write, promised)) ||
      (needs_journal && promised.has_dropped_losses))
    return write_fate::excused;
  if (executions_in(value, *write.digit) > 0) return write_fate::present;
  return needs_journal && promised.is_journaled(write.request) ? write_fate::journaled
                                                               : write_fate::lost;
}

std::string tally_history::check_values_read(const tally_operation& last,
                                             const tally_promises& promised) const {
  const auto missable = missable_digits(acknowledgement::quorum, promised);
  for (const auto& each : operations_)
    if (has_lasting_result(each, promised) && each.completed_at < last.invoked_at &&
        (is_raft(promised) || reads_quorum(each, promised)) &&
        !includes(last.value | missable, each.value))
      return "a write that was read is lost" + describe(each) + describe(last);
  return check_executions(last, promised);
}

std::string tally_history::check_final(std::int64_t value, const tally_promises& promised,
                                       statistics& stats) const {
  const tally_operation last{
      .node = "the end", .digit = {}, .invoked_at = duration::max(), .value = value};
  for (const auto& each : operations_) {
    if (!each.digit || each.outcome != outcome_kind::done) continue;
    const auto fate = fate_of(each, value, promised);
    if (fate == write_fate::lost)
      return "an acknowledged write is lost" + describe(each) + describe(last);
    stats.count(fate);
  }
  return check_values_read(last, promised);
}

std::string tally_history::check_backup(std::int64_t value, duration time,
                                        const tally_promises& promised) const {
  const tally_operation last{.node = "the end", .digit = {}, .invoked_at = time, .value = value};
  for (const auto& each : operations_)
    if (each.digit && each.outcome == outcome_kind::done && each.completed_at < time &&
        each.acknowledge != acknowledgement::async &&
        fate_of(each, value, promised) == write_fate::lost)
      return "an acknowledged write is lost" + describe(each) + describe(last);
  return check_values_read(last, promised);
}

}  // namespace understudy::swarm
