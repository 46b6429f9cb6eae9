// submit_all() divides the requests of each execute_batch into groups that can share a batch, and
// submit() passes each group to the partitioned_client. The callbacks wait in `handlers_` until
// on_outcome() runs them.
//
// Calls that must keep their order take a detour through `ordered_`, which returns them to
// submit_all() when it is their turn. Each then names its *followers*, the number of later calls of
// the same actor in its batch.
#include "actors/client/gateway.hpp"

#include "actors/client/call_observer.hpp"
#include "actors/client/ordered_calls.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/entity/partition_by_scope.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "messages/text.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <caf/actor_system.hpp>

#include <functional>
#include <map>
#include <unordered_map>
#include <utility>

namespace understudy {

namespace {

constexpr std::size_t gateway_pending_max = 10'000;
/// A larger request starts a new batch, so that no batch exceeds the size of a frame.
constexpr std::size_t gateway_shared_words_max = 1024;

class gateway final : public node_actor {
 public:
  gateway(caf::actor_config& config, node_ptr node, service_client::options settings,
          partitioning partitions)
      : node_actor(config, std::move(node)),
        options_(std::move(settings)),
        partitions_(std::move(partitions)) {
    // The gateway's requests are independent, so none needs to wait for another.
    options_.keeps_pipelines = false;
    set_stop_handler([this] {
      after(gateway_drain_timeout, [this] { quit(); });
      quit_if_drained();
    });
  }

  const char* name() const override { return "gateway"; }

  caf::behavior make_behavior() override {
    inspect_backlog("requests of a gateway", [this] { return handlers_.size(); });
    register_as(gateway_key(options_.service));
    client_ = partitioned_client::make(shared_node(), handle(), key(), options_, partitions_.count,
                                       [this](request_sequence sequence, const outcome& o) {
                                         on_outcome(sequence, o);
                                         quit_if_drained();
                                       });

    // The client handles the frames from the replicas.
    dispatch_table table{client_->handlers()};
    table.add(on<message::CancelRequests>(std::bind_front(&gateway::on_cancel_requests, this)));
    return serve(std::move(table),
                 {[this](const execute_batch& batch) { execute(batch); },
                  [this](const cancel_call& call) { client_->cancel(call.caller); }});
  }

  // Destroys the client, which holds a strong handle to this actor, and the callbacks, so that no
  // caller keeps waiting.
  void on_exit() override {
    node_actor::on_exit();
    client_.reset();
    handlers_.clear();
    ordered_.reset();
  }

 private:
  void execute(const execute_batch& batch) {
    if (is_stopping())
      refuse_batch(node(), batch, message::Reason::STOPPING, "the node is shutting down");
    else
      submit_all(batch);
  }

  void on_cancel_requests(message::CancelRequests::Reader request, const understudy::sender& from) {
    cancel_waiting_requests(node(), from.node, request.getCaller());
  }

  /// Passes the outcome from the client to the request's callback.
  void on_outcome(request_sequence sequence, const outcome& result) {
    // `result` points into the reply's frame, which the caller's thread must not depend on.
    auto owned = call_outcome::copy_of(result);
    if (const auto handler = handlers_.extract(sequence))
      handler.mapped()(std::move(owned));
    else
      early_outcomes_.emplace_back(sequence, std::move(owned));
  }

  static capnp::AnyPointer::Reader body_of(const execute_request& request) {
    return request.body->getRoot<capnp::AnyPointer>().asReader();
  }

  /// Returns an upper bound on the size of the body. The exact size would take a pass over it.
  static std::size_t body_words_of(const execute_request& request) {
    std::size_t words = 0;
    for (const auto segment : request.body->getSegmentsForOutput()) words += segment.size();
    return words;
  }

  /// Ends a graceful shutdown once all requests have their outcome. The tasks that the callbacks
  /// have posted run first.
  void quit_if_drained() {
    if (is_stopping() && handlers_.empty() && ordered_->empty()) defer([this] { quit(); });
  }

  /// Returns true if `request` cannot join `group`, the requests that will form the next batch.
  static bool starts_new_batch(const std::vector<const execute_request*>& group,
                               const execute_request& request) {
    // A series of ordered calls must stay in one batch. It starts a new one, and is never split.
    if (group.empty() || group.back()->flow.followers > 0) return false;
    const bool is_large = body_words_of(request) > gateway_shared_words_max;
    return is_large || request.flow.followers > 0 ||
           !may_share_batch(group.front()->options, request.options);
  }

  /// Submits consecutive requests in as few batches as their options allow.
  void submit_all(const execute_batch& batch) {
    std::vector<const execute_request*> group;
    for (const auto& request : batch.requests) {
      // Only a pattern with a total order can keep the order of an actor's calls.
      if (request.order != 0 && options_.replication && has_total_order(*options_.replication)) {
        ordered_->add(request);
        continue;
      }
      if (starts_new_batch(group, request)) submit(std::exchange(group, {}));
      group.push_back(&request);
    }
    if (!group.empty()) submit(group);
    quit_if_drained();
  }

  /// Submits `requests` as one batch. See may_share_batch().
  void submit(const std::vector<const execute_request*>& requests) {
    // Estimate the size of the frame, and choose how each request is traced and counted. The
    // client adds the size of the batch's fixed fields.
    std::size_t words = requests.front()->options.reads.min_vector.size() / sizeof(capnp::word);
    std::vector<request_series> series;
    series.reserve(requests.size());
    std::map<std::size_t, observed_call> observed;  // By position.
    for (const auto* each : requests) {
      words += 16 + body_words_of(*each);
      if (auto call = observe_call(node(), options_.service, *each))
        observed.emplace(series.size(), std::move(*call));
      // The client does not count a request with a late reply, because observe_call() does that.
      series.push_back(each->counted_as && !each->has_late_reply
                           ? client_->series_of_type(*each->counted_as)
                           : request_series{});
    }

    // The client copies the requests into one SubmitBatch for each partition.
    const auto first = client_->submit(
        requests.size(),
        [&](std::size_t i, message::Request::Builder request) {
          request.setType(requests[i]->type);
          request.setIdempotencyKey(requests[i]->options.idempotency_key);
          requests[i]->flow.write_to(request);
          request.getBody().set(body_of(*requests[i]));
          if (observed.contains(i) && !observed.at(i).trace.empty())
            request.setTrace(data_of(observed.at(i).trace));
        },
        [&](std::size_t i) { return route(*requests[i]); }, words, requests.front()->options,
        series);

    // Only now are the sequence numbers known. A request that the client has rejected at once
    // already has its outcome.
    for (std::size_t i = 0; i < requests.size(); ++i)
      handlers_.emplace(request_sequence{first.value + i},
                        observed.contains(i) ? observed.at(i).callback : requests[i]->callback);
    for (auto& [sequence, early] : std::exchange(early_outcomes_, {}))
      handlers_.extract(sequence).mapped()(std::move(early));
  }

  /// Returns the partitions of `request`. Throws parked_error if that needs code of the application
  /// that is parked.
  request_route route(const execute_request& request) const {
    const auto body = body_of(request);
    const auto sender = request.flow.sender;
    if (const auto* owner = node().entity_host->find_service(options_.service)) {
      if (const auto* type = owner->definition.find(request.type)) {
        const key_function_scope finding_keys{node(), *type, body, sender};
        return partitions_.route(request.type, body);
      }
      if (owner->partition_by_label != nullptr &&
          request.type == capnp::typeId<message::Invoke>()) {
        const auto key = text_of(body.getAs<message::Invoke>().getKey());
        const entities::partition_by_scope running{node(), *owner, key, sender};
        return partitions_.route(request.type, body);
      }
    }
    return partitions_.route(request.type, body);
  }

  service_client::options options_;
  partitioning partitions_;
  std::shared_ptr<partitioned_client> client_;
  std::unordered_map<request_sequence, outcome_handler> handlers_;
  /// The outcomes that the client reported inside submit(), before returning the sequence numbers.
  std::vector<std::pair<request_sequence, call_outcome>> early_outcomes_;
  std::optional<ordered_calls> ordered_{std::in_place, *this, options_.service,
                                        std::bind_front(&gateway::submit_all, this)};
};

}  // namespace

void count_request(const node_context& node, std::string_view service,
                   std::optional<std::uint64_t> counted_as, request_result result) {
  if (!counted_as) return;
  const request_sample sample{node.telemetry->series_of_type(service, *counted_as), result, {}};
  node.telemetry->record({&sample, 1});
}

void refuse_batch(const node_context& node, const execute_batch& batch, message::Reason reason,
                  const char* text) {
  for (const auto& request : batch.requests) {
    count_request(node, batch.service, request.counted_as, request_result::unavailable);
    request.callback({outcome_kind::rejected, reason, text});
  }
}

actor_key gateway_key(const std::string& service) {
  return actor_key_of("gateway/" + service);
}

caf::actor spawn_gateway(caf::actor_system& system, node_ptr node, std::string service,
                         partitioning partitions, std::optional<replication_pattern> replication,
                         std::size_t port_calls_max) {
  return system.spawn<gateway>(
      std::move(node),
      service_client::options{.service = std::move(service),
                              .pending_max = gateway_pending_max + port_calls_max,
                              .replication = replication},
      std::move(partitions));
}

}  // namespace understudy
