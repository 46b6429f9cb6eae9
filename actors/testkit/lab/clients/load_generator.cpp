// The life of a request, in the order of execution:
//
// 1. schedule_next() calls issue_request() once in each interval, which starts the timeout.
// 2. send() makes one attempt, at the client's current node.
// 3. on_reply() completes the request, or schedules the next attempt at the next node.
// 4. on_timeout() completes the request if nothing else has.
//
// Timers and replies cannot be cancelled. Each callback therefore first looks for its request in
// `pending_`, and does nothing if the request has completed.
#include "actors/testkit/lab/clients/load_generator.hpp"

#include "messages/text.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy::compare {

using namespace std::chrono_literals;

namespace {

/// How long wait_until_serving() waits for replies before it asks the silent nodes again.
constexpr std::chrono::milliseconds serving_probe_interval = 200ms;

/// The pause before a request goes to the next node.
constexpr std::chrono::milliseconds next_node_delay = 1ms;
/// The pause once every node has been tried, because the cluster then needs time to recover.
constexpr std::chrono::milliseconds next_round_delay = 20ms;

}  // namespace

load_generator::load_generator(client_transport& transport, const combination& combo,
                               const understudy::service& service, const workload& load,
                               client_options options, random_source& random)
    : transport_(transport),
      combo_(combo),
      service_(service),
      load_(load),
      options_(options),
      random_(random),
      last_reply_at_(options.count) {
  // Spread the clients evenly over the nodes.
  for (std::uint32_t i = 0; i < options_.count; ++i)
    current_node_.push_back(i % transport_.node_count());
}

void load_generator::start() {
  started_at_ = transport_.now();

  // Stagger the clients across one interval, so that they do not send in bursts.
  for (std::uint32_t i = 0; i < options_.count; ++i)
    schedule_next(i, started_at_ + options_.interval * i / options_.count);
}

void load_generator::schedule_next(std::uint32_t client, duration due) {
  transport_.after(std::max(due - transport_.now(), duration{0}), [this, client, due] {
    if (stopped_) return;
    issue_request(client);
    schedule_next(client, due + options_.interval);
  });
}

std::uint32_t load_generator::intern_key(const std::string& key) {
  const auto [it, is_new] = key_ids_.emplace(key, static_cast<std::uint32_t>(keys_.size()));
  if (is_new) keys_.push_back(key);
  return it->second;
}

std::shared_ptr<tracked_request> load_generator::make_request(const workload::request_spec& spec) {
  capnp::MallocMessageBuilder message;
  const auto body = message.getRoot<capnp::AnyPointer>();
  spec.fill(body, random_);
  const auto payload = std::make_shared<tracked_request>();
  payload->type = spec.type;
  payload->body = capnp::messageToFlatArray(message);

  // Find the key under which the write ID is stored: that of the entity, or of the one record that
  // the request names. All other requests share the empty key.
  if (spec.type == capnp::typeId<understudy::message::Invoke>()) {
    const auto call = body.asReader().getAs<understudy::message::Invoke>();
    payload->key = std::string{call.getEntity()} + '/' + std::string{text_of(call.getKey())};
  }
  const auto* type = service_.find(spec.type);
  if (type != nullptr && type->keys_of)
    if (const auto keys = type->keys_of(body.asReader()).keys; keys.size() == 1)
      payload->key = keys.front();
  return payload;
}

bool load_generator::wait_until_serving(duration limit) {
  // Shared with the callbacks, because a reply may arrive after this function has returned.
  const auto serving = std::make_shared<std::set<std::size_t>>();
  const auto deadline = transport_.now() + limit;
  while (transport_.now() < deadline) {
    for (std::size_t node = 0; node < transport_.node_count(); ++node)
      if (!serving->contains(node))
        // The probe uses the client index after the last one, so that it shares no client's
        // connection.
        transport_.send(options_.count, node, make_request(load_.sample(random_)),
                        [serving, node](const node_reply& reply) {
                          if (reply.code == node_reply::kind::done) serving->insert(node);
                        });
    const auto all_serve = [&] { return serving->size() == transport_.node_count(); };
    if (transport_.run_until(all_serve, serving_probe_interval)) return true;
  }
  return false;
}

void load_generator::issue_request(std::uint32_t client) {
  const auto request_index = requests_.size();
  const auto& spec = load_.sample(random_);
  const auto payload = make_request(spec);
  auto& request = requests_.emplace_back();
  request.client = client;
  request.started_at = transport_.now() - started_at_;
  if (combo_.is_stateful()) {
    request.operation = spec.operation;
    request.key = intern_key(payload->key);
    if (request.operation == request_record::kind::write) {
      // The upper half of an ID names the client, and the lower half counts its writes to this key.
      const auto write_count = ++write_counts_[{request.key, client}];
      request.write_id = (std::uint64_t{client} + 1) << 32u | write_count;
    }
    payload->write_id = request.write_id;
  }

  // The timeout covers all attempts of the request.
  pending_[request_index].payload = payload;
  transport_.after(options_.timeout, [this, request_index] { on_timeout(request_index); });
  send(request_index);
}

void load_generator::send(std::size_t request_index) {
  auto& request = requests_[request_index];
  auto& pending = pending_.at(request_index);
  if (combo_.uses_vip()) {
    const auto holder = transport_.vip_holder(request.client);
    if (!holder) return;  // No node holds the virtual IP address, so the request will time out.
    current_node_[request.client] = *holder;
  }

  request.node = current_node_[request.client];
  pending.sent_to = request.node;
  pending.sent_at = transport_.now();
  ++pending.attempts;
  transport_.send(
      request.client, pending.sent_to, pending.payload,
      [this, request_index](const node_reply& reply) { on_reply(request_index, reply); });
  transport_.after(options_.switch_after,
                   [this, request_index] { switch_if_unresponsive(request_index); });
}

void load_generator::on_reply(std::size_t request_index, const node_reply& reply) {
  const auto pending = pending_.find(request_index);
  if (pending == pending_.end()) return;  // The request has timed out.
  auto& request = requests_[request_index];
  using kind = node_reply::kind;

  // An error from the handler is an answer too: the service was available.
  if (reply.code == kind::done || reply.code == kind::handler_failed) {
    if (pending->second.sent_to == current_node_[request.client])
      last_reply_at_[request.client] = transport_.now();
    request.observed_writes = reply.write_ids;
    // A write that changed no record stores no write ID and must not be counted as lost.
    if (request.operation == request_record::kind::write && !reply.changed)
      request.operation = request_record::kind::other;
    complete(request_index, request_outcome::done);
    return;
  }

  // Retrying a request that may have been executed could execute it twice.
  if (reply.code == kind::unknown && !options_.retry_unknown) {
    complete(request_index, request_outcome::unknown);
    return;
  }

  // Try the next node.
  if (reply.code == kind::rejected) ++pending->second.rejections;
  switch_node(request.client, pending->second.sent_to);
  const bool has_tried_all = pending->second.attempts >= transport_.node_count();
  transport_.after(has_tried_all ? next_round_delay : next_node_delay, [this, request_index] {
    if (pending_.contains(request_index)) send(request_index);
  });
}

void load_generator::complete(std::size_t request, request_outcome outcome) {
  requests_[request].outcome = outcome;
  requests_[request].completed_at = transport_.now() - started_at_;
  pending_.erase(request);
}

void load_generator::on_timeout(std::size_t request) {
  const auto pending = pending_.find(request);
  if (pending == pending_.end()) return;
  switch_node(requests_[request].client, pending->second.sent_to);

  // The request was certainly not executed only if a node has rejected each of its attempts.
  const bool maybe_executed = pending->second.rejections < pending->second.attempts;
  complete(request, maybe_executed ? request_outcome::unknown : request_outcome::rejected);
}

void load_generator::switch_if_unresponsive(std::size_t request) {
  const auto found = pending_.find(request);
  if (found == pending_.end()) return;
  const auto& pending = found->second;
  const auto client = requests_[request].client;

  // Each attempt sets this timer, so the request may have been resent since. Only the wait of the
  // latest attempt counts. A node that has answered another request meanwhile is merely slow.
  const bool has_waited = transport_.now() - pending.sent_at >= options_.switch_after;
  const bool is_node_silent = last_reply_at_[client] < pending.sent_at;
  if (has_waited && is_node_silent) switch_node(client, pending.sent_to);
}

/// Moves `client` from `node` to the next node. Does nothing if the client has already left `node`,
/// so that several requests that fail on one node cause only one switch.
void load_generator::switch_node(std::uint32_t client, std::size_t node) {
  if (current_node_[client] == node) current_node_[client] = (node + 1) % transport_.node_count();
}

write_ref load_generator::identify_write(message::TrackedRequest::Reader request) {
  return {intern_key(std::string{text_of(request.getKey())}), request.getWriteId()};
}

std::optional<std::map<std::uint32_t, write_id_set>> load_generator::read_all(duration limit) {
  constexpr std::size_t concurrent_reads_max = 200;
  struct read_progress {
    std::map<std::uint32_t, write_id_set> write_ids;
    std::size_t in_flight = 0;
  };
  // Shared with the callbacks, because a reply may arrive after this function has returned.
  const auto progress = std::make_shared<read_progress>();
  const auto deadline = transport_.now() + limit;

  // Each round asks the next node for the keys that are still missing, and waits for all replies.
  for (std::size_t node = 0; progress->write_ids.size() < keys_.size();
       node = (node + 1) % transport_.node_count()) {
    for (std::uint32_t key = 0; key < keys_.size() && progress->in_flight < concurrent_reads_max;
         ++key) {
      if (progress->write_ids.contains(key)) continue;
      ++progress->in_flight;

      // A request without a type returns only the write IDs of its key.
      const auto query = std::make_shared<tracked_request>();
      query->key = keys_[key];
      transport_.send(options_.count, node, query, [progress, key](const node_reply& reply) {
        --progress->in_flight;
        if (reply.code == node_reply::kind::done) progress->write_ids[key] = reply.write_ids;
      });
    }
    if (!transport_.run_until([&] { return progress->in_flight == 0; }, limit) ||
        transport_.now() > deadline)
      return std::nullopt;
  }
  return std::move(progress->write_ids);
}

}  // namespace understudy::compare
