#include "apps/lab/register_load.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace lab {

using understudy::checkers::operation_outcome;

load_counts& load_counts::operator+=(const load_counts& other) {
  done += other.done;
  rejected += other.rejected;
  unknown += other.unknown;
  return *this;
}

register_load::register_load(understudy::simulated_cluster& cluster, load_options options)
    : cluster_(cluster), options_(options), busy_(options.clients) {}

void register_load::start() {
  cluster_.run_every(understudy::duration{std::chrono::seconds{1}} / options_.requests_per_second,
                     [this] { return issue_request(); });
}

bool register_load::issue_request() {
  if (stopped_) return false;
  for (std::uint32_t i = 0; i < options_.clients; ++i) {
    const auto client = next_client_++ % options_.clients;
    if (busy_[client]) continue;
    auto& random = cluster_.world().random();
    const auto key = "key-" + std::to_string(random.between(1, options_.keys));
    switch (random.between(0, 3)) {
      case 0: cas(client, key); break;
      case 1: write(client, key); break;
      default: read(client, key); break;
    }
    return true;
  }
  return true;
}

understudy::simulated_client& register_load::connection(std::uint32_t client) {
  // Use the client's home node or, if the home node is down, the next running node. A real client
  // also tries another node after "connection refused".
  const auto& nodes = cluster_.nodes();
  auto node_index = client % nodes.size();
  for (std::size_t i = 0; i < nodes.size() && !cluster_.node(nodes[node_index]).running(); ++i)
    node_index = (node_index + 1) % nodes.size();
  return cluster_.client_at(nodes[node_index], client);
}

understudy::checkers::history::index register_load::record_invocation(
    std::uint32_t client, const char* f, const std::string& key,
    understudy::checkers::history_value input, understudy::checkers::history_value expected) {
  busy_[client] = true;
  ++issued_;
  understudy::checkers::invocation call;
  call.process = client;
  call.f = f;
  call.key = key;
  call.input = std::move(input);
  call.expected = std::move(expected);
  call.time_ns = cluster_.now().count();
  return history_.invoke(std::move(call));
}

void register_load::record_completion(std::uint32_t client,
                                      understudy::checkers::history::index op_index,
                                      understudy::outcome_kind outcome,
                                      understudy::checkers::completion result) {
  busy_[client] = false;
  result.time_ns = cluster_.now().count();
  switch (outcome) {
    case understudy::outcome_kind::done: ++counts_.done; break;
    case understudy::outcome_kind::unknown:
      ++counts_.unknown;
      result.outcome = operation_outcome::open;
      break;
    case understudy::outcome_kind::rejected:
      ++counts_.rejected;
      // In a history, a failed cas means that the register did not hold the expected value. A
      // rejected cas never read the register, so the cas is recorded as open.
      result.outcome =
          history_[op_index].f == "cas" ? operation_outcome::open : operation_outcome::failed;
      break;
  }
  history_.complete(op_index, std::move(result));
}

void register_load::read(std::uint32_t client, const std::string& key) {
  const auto op_index = record_invocation(client, "read", key, {});
  connection(client)
      .call<message::Read, message::Register>(
          [&](message::Read::Builder request) { request.setKey(key); })
      .then([this, client, op_index](const understudy::simulated_call<message::Register>& call) {
        understudy::checkers::completion result;
        if (call.done() && call.reply().getWritten())
          result.output = std::int64_t{call.reply().getValue()};
        record_completion(client, op_index, *call.outcome(), std::move(result));
      });
}

void register_load::write(std::uint32_t client, const std::string& key) {
  const auto value = next_value_++;
  const auto op_index = record_invocation(client, "write", key, value);
  connection(client)
      .call<message::Write, message::Register>([&](message::Write::Builder request) {
        request.setKey(key);
        request.setValue(value);
      })
      .then([this, client, op_index](const understudy::simulated_call<message::Register>& call) {
        record_completion(client, op_index, *call.outcome(), {});
      });
}

void register_load::cas(std::uint32_t client, const std::string& key) {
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
      .then([this, client, op_index](const understudy::simulated_call<message::CasReply>& call) {
        understudy::checkers::completion result;
        if (call.done() && !call.reply().getMatched()) result.outcome = operation_outcome::failed;
        record_completion(client, op_index, *call.outcome(), std::move(result));
      });
}

}  // namespace lab
