#include "actors/failover/active_active/stateless/worker.hpp"

#include "actors/replication/replica/condition.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "actors/replication/replica/scheduling/memory_admission.hpp"
#include "actors/replication/replica/scheduling/periodic_tasks.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/service/execute.hpp"

#include <caf/actor_system.hpp>

#include <utility>

namespace understudy {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t routers_max = 1024;
/// A router that has sent no health check for this long has stopped or will open a new session.
constexpr duration router_idle_timeout = 10s;

/// The record view of a stateless service. Reads find no records, and writes throw `rejected`.
class no_records final : public request_view_base {
 public:
  using request_view_base::request_view_base;

  record_bytes get(std::string_view) override { return std::nullopt; }
  void put(std::string_view, std::string) override { reject_write(); }
  void erase(std::string_view) override { reject_write(); }
  void clear() override { reject_write(); }
  std::uint64_t size() override { return 0; }
  std::uint32_t scan(std::uint32_t, scan_budget&, const record_callback&) override { return 0; }

 private:
  [[noreturn]] static void reject_write() {
    throw rejected{
        "this service stores no records (replication = \"none\"): its handler must not write any"};
  }
};

}  // namespace

caf::actor spawn_stateless_worker(caf::actor_system& system, const node_ptr& node,
                                  service definition, std::size_t frame_bytes) {
  return system.spawn<stateless_worker>(node, std::move(definition), frame_bytes);
}

stateless_worker::stateless_worker(caf::actor_config& config, node_ptr node, service definition,
                                   std::size_t frame_bytes)
    : node_actor(config, std::move(node)),
      service_(std::move(definition)),
      frame_bytes_(frame_bytes),
      request_bytes_(request_bytes_max(this->node(), frame_bytes)),
      replies_(this->node().ports.random->next()) {
  set_stop_handler([this] { start_drain(); });
}

void stateless_worker::on_exit() {
  node_actor::on_exit();
  routers_.clear();
}

caf::behavior stateless_worker::make_behavior() {
  register_as(replica_key(service_.name()));
  watch_progress(*this, key(), "requests", [this] { return requests_.progress(); });
  start_periodic_tasks(
      *this, requests_, service_, service_.name(), [this](const service::periodic_task& periodic) {
        no_records records{node().cluster_time_ms()};
        return std::optional{
            understudy::execute(service_, periodic, records, node(), request_bytes_)};
      });
  return serve(
      dispatch_table{
          {on_frame<message::SubmitBatch>(
               std::bind_front(&stateless_worker::handle_submit_batch, this)),
           on<message::HealthCheck>(std::bind_front(&stateless_worker::handle_health_check, this)),
           on<message::OpenSession>([this](auto request, const understudy::sender& from) {
             if (!is_stopping()) open_session(*this, replies_, request, from);
           }),
           on<message::WatchLeader>([this](auto, const understudy::sender& from) {
             if (from.node == node().id)
               send_leader_changed(*this, from.reply_address(), {.leader = node().id});
           }),
           on<message::StatusRequest>(
               [this](auto, const understudy::sender& from) { send_status(from); }),
           on<message::DrainAck>([this](auto, const understudy::sender& from) {
             awaiting_drain_ack_.erase(from.reply_address());
             if (is_stopping() && awaiting_drain_ack_.empty()) finish_drain();
           })}},
      {[](const view_changed&) {},  // Workers do not communicate with each other.
       [this](const export_snapshot& request) {
         request.completion->finish(
             failure{errc::invalid_config,
                     service_.name() + " stores no records (replication = \"none\")"});
       }});
}

void stateless_worker::handle_submit_batch(const frame& batch, const understudy::sender& from) {
  requests_.submit(*this, batch, from, [this](request_slice& slice) { execute_slice(slice); });
  if (stopped_) requests_.flush();
}

void stateless_worker::execute_slice(request_slice& slice) {
  const auto batch = slice.batch();
  const auto requests = batch.getRequests();
  const auto& from = slice.client();
  const session_id session{batch.getSession()};
  replies_.advance(session, {batch.getFirstPending()});
  std::vector<request_reply> replies;
  replies.reserve(requests.size());
  std::size_t bytes = 0;
  while (const auto next = slice.next())
    if (auto result = execute_one(session, requests[next->position], next->refusal, bytes)) {
      bytes += result->body.size();
      replies.push_back({{requests[next->position].getSequence()},
                         result->outcome,
                         result->reason,
                         std::move(result->text),
                         std::move(result->body)});
    }
  if (replies.empty()) return;
  for (const auto& chunk :
       track_replies(node(), encode_replies({node().id, key()}, from, {}, {session, {}, {}},
                                            std::move(replies), frame_bytes_ / 4)))
    (void)node().send(from.node, chunk);
}

std::optional<reply_cache::cached_reply> stateless_worker::execute_one(
    session_id session, message::Request::Reader request, const rejection* refusal,
    std::size_t batch_reply_bytes) {
  const request_sequence sequence{request.getSequence()};
  const auto [is_new, cached] = replies_.check(session, sequence);
  if (cached != nullptr) return *cached;
  if (!is_new) return std::nullopt;
  auto result = stopped_  ? rejected_reply(message::Reason::STOPPING, "this node is shutting down")
                : refusal ? rejected_reply(refusal->reason, refusal->text)
                          : run_handler(request, batch_reply_bytes);
  // Cache rejections too, so that a delayed duplicate of a rejected request is never executed.
  const auto* type = service_.find(request.getType());
  if (type != nullptr && !type->idempotent) replies_.complete(session, sequence, result);
  return result;
}

reply_cache::cached_reply stateless_worker::run_handler(message::Request::Reader request,
                                                        std::size_t batch_reply_bytes) {
  no_records records{node().cluster_time_ms()};
  auto executed = handler_times_.run([&] {
    return execute_within_memory(service_, request, records, node(), {request_bytes_},
                                 batch_reply_bytes);
  });
  if (executed.error)
    return {message::Outcome::REJECTED, executed.error->reason, std::move(executed.error->text),
            std::move(executed.error->code)};
  return {message::Outcome::DONE, message::Reason::NONE, {}, std::move(executed.reply)};
}

void stateless_worker::handle_health_check(message::HealthCheck::Reader check,
                                           const understudy::sender& from) {
  if (routers_.size() < routers_max || routers_.contains(from.reply_address()))
    routers_[from.reply_address()] = now();
  (void)send_frame<message::HealthReply>(
      from.reply_address(), {},
      [&](message::HealthReply::Builder reply) {
        reply.setNonce(check.getNonce());
        reply.setSessionKnown(replies_.contains({check.getSession()}));
        reply.setDraining(is_stopping());
      },
      8);
}

void stateless_worker::send_status(const understudy::sender& to) {
  (void)send_frame<message::ServiceStatus>(
      to.reply_address(), {},
      [this](message::ServiceStatus::Builder status) {
        status.setName(service_.name());
        status.setRole(is_stopping() ? message::Role::DRAINING : message::Role::ACTIVE);
        status.setCaughtUp(true);
        write_condition(
            status, is_stopping() ? replica_condition{service_state::REFUSES, vote_state::NONE,
                                                      condition_cause::STOPPING}
                                  : replica_condition{service_state::SERVES, vote_state::CURRENT});
      },
      64);
}

// -- Draining

void stateless_worker::start_drain() {
  for (const auto& [router, last_contact] : routers_) {
    if (now() - last_contact > router_idle_timeout) continue;
    awaiting_drain_ack_.insert(router);
    (void)send_frame<message::Draining>(
        router, {}, [](auto) {}, 4);
  }
  if (awaiting_drain_ack_.empty()) return finish_drain();
  after(drain_timeout, [this] { finish_drain(); });
}

/// Rejects the requests that wait for their turn or are already in the mailbox, and then exits.
void stateless_worker::finish_drain() {
  if (std::exchange(stopped_, true)) return;
  requests_.flush();
  defer([this] { quit(); });
}

}  // namespace understudy
