#include "apps/lab/register_run.hpp"

#include "apps/lab/register_service.hpp"
#include "runtime/checkers/linearizability.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "apps/lab/register.capnp.h"

namespace lab {

using namespace std::chrono_literals;
using understudy::checkers::operation_outcome;

run_totals& run_totals::operator+=(const run_totals& other) {
  done += other.done;
  rejected += other.rejected;
  unknown += other.unknown;
  length += other.length;
  events += other.events;
  return *this;
}

register_run::register_run(const run_options& options)
    : options_(options), cluster_(options.cluster, register_service) {}

run_totals register_run::execute() {
  cluster_.run_every(understudy::duration{1s} / options_.requests_per_second, [this] {
    if (!stopped_) issue_request();
    return !stopped_;
  });
  cluster_.run_safety_phase();
  cluster_.run_liveness_phase();
  stopped_ = true;
  // A request that started during a fault completes at the latest when the request times out.
  if (!cluster_.advance_until([this] { return busy_clients_.empty(); }, 30s))
    cluster_.world().fail(
        "some requests did not complete within 30 s after all faults were healed");
  check_history();
  totals_.length = cluster_.now();
  totals_.events = cluster_.world().event_count();
  return totals_;
}

void register_run::check_history() {
  checkers::search_limits limits;
  limits.memory_bytes = std::size_t{1} << 30u;
  const auto result =
      checkers::check_linearizable(history_, checkers::object_model::cas_register, limits);
  if (result.verdict == checkers::verdict::not_linearizable)
    cluster_.world().fail("not linearizable: " + result.explanation);
  if (result.verdict == checkers::verdict::undecided)
    cluster_.world().fail("cannot decide whether the history is linearizable: " +
                          result.explanation);
}

void register_run::issue_request() {
  for (std::uint32_t i = 0; i < options_.clients; ++i) {
    const auto client = next_client_++ % options_.clients;
    if (busy_clients_.contains(client)) continue;
    auto& random = cluster_.world().random();
    const auto key = "key-" + std::to_string(random.between(1, options_.keys));
    switch (random.between(0, 3)) {
      case 0: return cas(client, key);
      case 1: return write(client, key);
      default: return read(client, key);
    }
  }
}

understudy::simulated_client& register_run::connection(std::uint32_t client) {
  // Use the client's home node or, if the home node is down, the next running node. A real client
  // also tries another node after "connection refused".
  const auto& nodes = cluster_.nodes();
  auto node_index = client % nodes.size();
  for (std::size_t i = 0; i < nodes.size() && !cluster_.node(nodes[node_index]).running(); ++i)
    node_index = (node_index + 1) % nodes.size();
  return cluster_.client_at(nodes[node_index], client);
}

checkers::history::index register_run::record_invocation(std::uint32_t client, const char* f,
                                                         const std::string& key,
                                                         checkers::history_value input,
                                                         checkers::history_value expected) {
  busy_clients_.insert(client);
  checkers::invocation call;
  call.process = client;
  call.f = f;
  call.key = key;
  call.input = std::move(input);
  call.expected = std::move(expected);
  call.time_ns = cluster_.now().count();
  return history_.invoke(std::move(call));
}

void register_run::record_completion(std::uint32_t client, checkers::history::index op_index,
                                     understudy::outcome_kind outcome,
                                     checkers::completion result) {
  busy_clients_.erase(client);
  result.time_ns = cluster_.now().count();
  switch (outcome) {
    case understudy::outcome_kind::done: ++totals_.done; break;
    case understudy::outcome_kind::cancelled:
    case understudy::outcome_kind::accepted:
    case understudy::outcome_kind::unknown:
      ++totals_.unknown;
      result.outcome = operation_outcome::open;
      break;
    case understudy::outcome_kind::rejected:
      ++totals_.rejected;
      // In a history, a failed cas means that the register did not hold the expected value. A
      // rejected cas never read the register, so the cas is recorded as open.
      result.outcome =
          history_[op_index].f == "cas" ? operation_outcome::open : operation_outcome::failed;
      break;
  }
  history_.complete(op_index, std::move(result));
}

void register_run::read(std::uint32_t client, const std::string& key) {
  const auto op_index = record_invocation(client, "read", key, {});
  connection(client)
      .call<message::Read, message::Register>(
          [&](message::Read::Builder request) { request.setKey(key); })
      .then([this, client, op_index](const understudy::call_result<message::Register>& call) {
        checkers::completion result;
        if (call.done() && call.reply().getWritten())
          result.output = std::int64_t{call.reply().getValue()};
        record_completion(client, op_index, *call.outcome(), std::move(result));
      });
}

void register_run::write(std::uint32_t client, const std::string& key) {
  const auto value = next_value_++;
  const auto op_index = record_invocation(client, "write", key, value);
  connection(client)
      .call<message::Write, message::Register>([&](message::Write::Builder request) {
        request.setKey(key);
        request.setValue(value);
      })
      .then([this, client, op_index](const understudy::call_result<message::Register>& call) {
        record_completion(client, op_index, *call.outcome(), {});
      });
}

void register_run::cas(std::uint32_t client, const std::string& key) {
  auto& random = cluster_.world().random();
  // Expect a recently written value, so that some cas operations succeed.
  const auto distance = static_cast<std::int64_t>(random.between(1, 2 * options_.keys));
  const auto expected = std::max<std::int64_t>(next_value_ - distance, 1);
  const auto value = next_value_++;
  const auto op_index = record_invocation(client, "cas", key, value, expected);
  connection(client)
      .call<message::Cas, message::CasReply>([&](message::Cas::Builder request) {
        request.setKey(key);
        request.setExpected(expected);
        request.setValue(value);
      })
      .then([this, client, op_index](const understudy::call_result<message::CasReply>& call) {
        checkers::completion result;
        if (call.done() && !call.reply().getMatched()) result.outcome = operation_outcome::failed;
        record_completion(client, op_index, *call.outcome(), std::move(result));
      });
}

}  // namespace lab
