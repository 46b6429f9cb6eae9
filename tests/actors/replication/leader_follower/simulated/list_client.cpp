#include "tests/actors/replication/leader_follower/simulated/list_client.hpp"

#include <understudy/record.hpp>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

list_client::list_client(caf::actor_config& config, node_ptr node, std::shared_ptr<workload> work,
                         int number)
    : node_actor(config, std::move(node)), work_(std::move(work)), number_(number) {}

caf::behavior list_client::make_behavior() {
  const auto key = actor_key_of("list-client/" + std::to_string(number_));
  register_as(key);
  client_ = partitioned_client::make(
      shared_node(), handle(), key, {.service = "lists"}, work_->partitions,
      [this](request_sequence s, const outcome& o) { on_outcome(s, o); });
  schedule_next();
  return serve(dispatch_table{client_->handlers()});
}

void list_client::on_exit() {
  node_actor::on_exit();
  client_.reset();
}

void list_client::schedule_next() {
  after(work_->interval, [this] {
    if (work_->stopped)
      submit_final_read();
    else if (!work_->reads.empty() && work_->random->between(0, 2) == 0)
      submit_random_reads();
    else
      submit_random_batch();
    schedule_next();
  });
}

void list_client::submit_random_batch() {
  auto& random = *work_->random;
  const auto count = random.between(1, 3);
  submit_options options;
  if (!work_->modes.empty())
    options.acknowledge = work_->modes[random.between(0, work_->modes.size() - 1)];
  std::vector<request_spec> batch;
  while (batch.size() < count) batch.push_back(random_request());
  submit(batch, options);
}

/// Returns a random request. Keys change every second to keep the lists short, and some reads
/// target older lists.
list_client::request_spec list_client::random_request() {
  auto& random = *work_->random;
  const bool write = random.between(0, 2) > 0;
  const auto second = static_cast<std::uint64_t>(work_->now() / std::chrono::seconds{1});
  const auto back = write ? 0 : std::min(second, random.between(0, 4) / 2);
  request_spec spec;
  spec.key = "list-" + std::to_string(second - back) + "-" +
             std::to_string(random.between(1, work_->keys));
  if (!write) return spec;
  spec.item = work_->next_item++;
  spec.conditional = random.between(0, 3) == 0;
  return spec;
}

/// Returns the key of a random list from the current or the previous second.
std::string list_client::key_to_read() {
  auto& random = *work_->random;
  const auto second = static_cast<std::uint64_t>(work_->now() / std::chrono::seconds{1});
  return "list-" + std::to_string(second - std::min(second, random.between(0, 4) / 3)) + "-" +
         std::to_string(random.between(1, work_->keys));
}

void list_client::submit_random_reads() {
  auto& random = *work_->random;
  submit_options options{.reads = work_->reads[random.between(0, work_->reads.size() - 1)]};
  if (random.between(0, 1) == 0) options.reads.min_index = work_->newest;
  const auto count = random.between(1, 2);
  std::vector<request_spec> batch;
  while (batch.size() < count) batch.push_back({key_to_read()});
  submit(batch, options);
}

void list_client::submit_final_read() {
  if (work_->to_read.empty()) return;
  const auto key = work_->to_read.back();
  work_->to_read.pop_back();
  submit({request_spec{key}});
}

void list_client::submit(const std::vector<request_spec>& requests, const submit_options& options) {
  const bool is_async = options.acknowledge.value_or(work_->service_mode) == acknowledgement::async;
  std::vector<std::size_t> operations;
  for (const auto& each : requests)
    operations.push_back(work_->history.begin(each.key, each.item, each.conditional, work_->now(),
                                              is_async, options.reads));
  auto sequence = client_->submit(
      requests.size(),
      [&](std::size_t i, message::Request::Builder to) {
        if (requests[i].item == 0) {
          to.setType(capnp::typeId<Read>());
          return to.getBody().initAs<Read>().setKey(requests[i].key);
        }
        to.setType(capnp::typeId<AppendOnce>());
        auto body = to.getBody().initAs<AppendOnce>();
        body.setKey(requests[i].key);
        body.setItem(requests[i].item);
        body.setIfEven(requests[i].conditional);
      },
      [&](std::size_t i) {
        return request_route{partition_of(requests[i].key, work_->partitions)};
      },
      128, options);
  for (auto operation : operations) in_flight_[sequence.value++] = operation;
}

void list_client::on_outcome(request_sequence sequence, const outcome& o) {
  auto at = in_flight_.find(sequence.value);
  if (at == in_flight_.end()) return;
  std::vector<std::uint64_t> seen;
  if (o.kind == outcome_kind::done) {
    capnp::FlatArrayMessageReader reader{as_words(o.reply)};
    for (auto item : reader.getRoot<Register>().getItems()) seen.push_back(item);
  }
  work_->newest = std::max(work_->newest, o.index);
  work_->history.end(at->second, work_->now(), o, std::move(seen));
  in_flight_.erase(at);
}

}  // namespace understudy::test
