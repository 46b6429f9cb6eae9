// Most functions only forward to the entity_host. The rest of the file handles *reports*: log
// lines, spans and timings, which must appear only if their request is committed.
//
// 1. report_after_commit() keeps a report in memory, under a *token* that identifies the request.
// 2. The request writes the token to a record.
// 3. When this node applies that record, publish_committed_reports() publishes the reports.
//
// If the request is never committed, drop_old_reports() eventually frees them.
#include "actors/entity/node_environment.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "runtime/node/telemetry/tracer.hpp"

#include <fmt/format.h>

namespace understudy::entities {

namespace {

/// Passes one work_report to its destination.
struct report_publisher {
  const node_context& node;
  const std::string& service;

  void operator()(const log_line& line) const {
    const log_field entity{"entity", line.entity}, key{"key", line.key}, text{"text", line.text};
    if (line.trace)
      node.ports.log->write(severity::info, "entity_log",
                            {entity, key, text, {"trace_id", line.trace.trace_id()}});
    else
      node.ports.log->write(severity::info, "entity_log", {entity, key, text});
  }

  void operator()(const span& finished) const { node.entity_host->tracer()->report(finished); }

  void operator()(const opened_request& request) const {
    node.telemetry->record_opening(series_of(request.entity, request.type));
  }

  void operator()(const ended_work& work) const {
    using kind = ended_work::kind;
    const std::chrono::milliseconds length{work.end_ms - work.start_ms};
    const bool is_request = work.what == kind::request || work.what == kind::request_of_client;
    const metrics::labels labels{{"service", service},
                                 {"entity", work.entity},
                                 {is_request ? "type" : "step", work.name},
                                 {"outcome", std::string{work.outcome}}};
    const auto observe = [&](const char* name, const char* help) {
      node.metrics->make_histogram(name, help, labels, metrics::time_range::flows).observe(length);
    };
    if (is_request)
      observe("understudy_late_reply_duration_seconds",
              "Time from the acceptance of an open request to its reply or cancellation");
    else
      observe("understudy_step_duration_seconds",
              "Time from the start of a step or undo to its end");

    // The request metrics have counted the call only as accepted, so they get its real latency now.
    if (work.what == kind::request_of_client)
      node.telemetry->record_late_reply(series_of(work.entity, work.name), length);
  }

  request_series series_of(const std::string& entity, const std::string& type) const {
    return node.telemetry->series(service, entity + '.' + type);
  }
};

/// Estimates the bytes of memory that a waiting report takes.
std::size_t bytes_of_report(const work_report& report) {
  constexpr std::size_t overhead_bytes = 128;  // The node of the map, and the names.
  auto bytes = overhead_bytes + sizeof report;
  if (const auto* line = std::get_if<log_line>(&report))
    bytes += line->key.size() + line->text.size();
  if (const auto* finished = std::get_if<span>(&report)) bytes += footprint_of(*finished);
  return bytes;
}

/// Returns the lowest token that can be drawn at `time`. Tokens follow the monotonic clock, so that
/// a token also tells the age of its reports.
std::uint64_t first_token_at(time_point time) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(time.time_since_epoch().count(), 0));
}

/// Drops the reports of requests that were refused or lost, which no commit will take. Beyond the
/// limit, also drops the oldest reports that could still be committed.
void drop_old_reports(const entity_host& host) {
  const auto& node = host.node();
  const auto bytes_max = node.memory->account()->bound(memory_use::spans);
  const auto oldest_token = first_token_at(node.ports.clock->now() - node.timing.stall_timeout);
  auto& reports = host.reports();
  while (!reports.waiting.empty()) {
    const bool is_too_old = reports.waiting.begin()->first < oldest_token;
    if (!is_too_old && reports.waiting_bytes <= bytes_max) break;
    const auto oldest = reports.waiting.extract(reports.waiting.begin());
    reports.waiting_bytes -= bytes_of_report(oldest.mapped());
    if (std::holds_alternative<span>(oldest.mapped()))
      host.tracer()->count_dropped(span_loss::no_commit);
  }
}

located_receiver locate_class(const entity_host& host, const char* class_id) try {
  return host.locate(class_id);
} catch (const rejected& unregistered) {
  throw std::logic_error{unregistered.what()};  // A bug of the program, not a business rule.
}

/// Throws unless `node` is empty, or could name an instance of `actor`. The node need not exist
/// yet, because this node may not have heard of a new one.
void check_node_of_actor(const detail::receiver_info& actor, const std::string& node) {
  if (node.empty()) return;
  if (actor.is_singleton)
    throw std::logic_error{detail::actor_address_error(actor.name, actor.class_id, true)};
  if (!is_valid_node_name(node))
    throw rejected{"cannot send to " + actor.name + " on " + quote_key(node) +
                   ", which is not the name of a node"};
}

}  // namespace

dispatch_limits node_environment::limits() const {
  return {.message_bytes = host_.message_bytes_max(),
          .handler_bytes = host_.handler_bytes_max(),
          .outbox_bytes = detail::service_access::outbox_bytes_max(owner_.definition),
          .reply_retention_ms = detail::service_access::reply_retention(owner_.definition).count()};
}

const detail::receiver_info* node_environment::find_entity(std::string_view name) const {
  const auto* found = owner_.find(name);
  return found != nullptr && found->kind == detail::receiver_kind::entity ? found : nullptr;
}

receiver_name node_environment::locate(const detail::outgoing_message& message) {
  const auto found = locate_class(host_, message.receiver_class);
  if (found.service != nullptr) return {found.service->name(), found.info->name};

  // A plain actor has no service, and counts as an effect of the sender's.
  check_node_of_actor(*found.info, message.key);
  return {owner_.name(), found.info->name};
}

std::optional<std::uint32_t> node_environment::partition_of(receiver_name entity,
                                                            std::string_view key) const {
  const auto* service = host_.find_service(entity.service);
  if (service == nullptr) return std::nullopt;
  return service->partition_of_entity(entity.name, key);
}

bool node_environment::has_backlog_room(std::string_view service, std::string_view destination,
                                        std::string_view entity) const {
  const auto held = host_.usage_of_backlog(*host_.find_service(service), destination, entity);
  return entities::has_backlog_room(host_.backlog_share(), held);
}

bool node_environment::is_reported_full(std::string_view service, const std::string& entity) const {
  return host_.node().observed->backlogs.is_entity_full(service, entity);
}

std::string node_environment::find_full_service_behind(std::string_view sender,
                                                       std::string_view service,
                                                       std::string_view receiver) const {
  const auto& backlogs = host_.node().observed->backlogs;
  if (!backlogs.is_any_full()) return {};
  const auto origin = origin_id(owner_.name(), sender, service, receiver);
  auto full = backlogs.find_full_service_behind(service, origin_name(origin));
  if (!full.empty()) return full;
  return backlogs.find_full_service_behind(service, origin_name(sender_of_origin(origin)));
}

bool node_environment::admits_request(const std::string& entity) const {
  return owner_.index.admits(partition_, entity, host_.node().ports.clock->now());
}

void node_environment::count_opened_request(const std::string& entity) {
  owner_.index.count_opened(partition_, entity);
}

std::uint64_t node_environment::draw_secret() const {
  return host_.node().ports.random->secret();
}

bool node_environment::remembers_crashes() const {
  return host_.node().crashes->remembers_crashes();
}

std::optional<std::string> node_environment::reason_to_park(const running_work& work,
                                                            queue_position position) const {
  auto parked = check_parked(host_.node(), work, position);
  if (!parked) return std::nullopt;
  return std::move(parked->cause);
}

bool node_environment::has_crashed_twice(const running_work& work) const {
  return understudy::has_crashed_twice(host_.node(), work);
}

bool node_environment::postpone(work_id work, const std::string& reason) {
  auto& reports = host_.reports();
  if (reports.postponed.empty())
    reports.postponed_until = host_.node().ports.clock->now() + host_.node().timing.stall_timeout;
  // The reasons name only types, so there are few of them.
  reports.postponed[work] = intern_handler_label(reason);
  return true;
}

std::optional<std::string> node_environment::reason_of_postponed(work_id work) const {
  // Forget the reasons now and then, because a newer field or a backlog may be gone.
  auto& postponed = host_.reports().postponed;
  if (postponed.empty()) return std::nullopt;
  if (host_.node().ports.clock->now() >= host_.reports().postponed_until) postponed.clear();
  const auto found = postponed.find(work);
  if (found == postponed.end()) return std::nullopt;
  return found->second;
}

void node_environment::supervise(const running_work& work, kj::FunctionParam<void()> run) {
  const handler_scope scope{host_.node().ports, work};
  run();
}

bool node_environment::checks_itself() const {
  return host_.node().is_simulated();
}

/// Runs `handler`. In a service with parallel entities, also records its run time, by which
/// speculation decides whether the handler is slow enough to be worth a thread.
void node_environment::measure(const char* label, kj::FunctionParam<void()> handler) {
  if (speculation() == nullptr) {
    handler();
    return;
  }

  // A handler that throws has taken its time too.
  const auto& time = *host_.node().ports.clock;
  const auto started_at = time.now();
  const auto record = kj::defer([&] { host_.record_handler_time(label, time.now() - started_at); });
  handler();
}

speculation* node_environment::speculation() const {
  if (!owner_.is_parallel || host_.node().ports.executor->threads() == 1) return nullptr;
  return host_.current_speculation();
}

rejection node_environment::explain_exception(const detail::handler_info& handler,
                                              capnp::AnyPointer::Reader request) {
  return rejection_from_handler(host_.node(), handler.label, handler.request, request);
}

void node_environment::count(work_kind kind, message::StoredMessage::Reader work,
                             std::string_view outcome) {
  // The cache saves building the labels for each message.
  auto& reports = host_.reports();
  const auto [counter, is_new] = reports.counters.try_emplace({work_type::of(kind, work), outcome});
  if (is_new) {
    const auto& type = counter->first.first;
    counter->second = host_.node().metrics->make_counter(
        "understudy_handled_total", "Messages, answers, timers and attempts of effects, by outcome",
        {{"service", type.service},
         {"receiver", type.receiver},
         {"type", host_.type_name(type)},
         {"kind", name_of(type.kind)},
         {"outcome", std::string{outcome}}});
  }
  counter->second.add();
}

tracer* node_environment::tracer() const {
  return host_.tracer();
}

void node_environment::report_after_commit(log_token& token, work_report report) {
  auto& reports = host_.reports();

  // The first report of a request draws the token, which is unique even if the clock stands still.
  if (token.number == 0) {
    reports.last_token =
        std::max(reports.last_token + 1, first_token_at(host_.node().ports.clock->now()));
    token = {host_.node_name(), host_.incarnation(), reports.last_token};
  }
  reports.waiting_bytes += bytes_of_report(report);
  reports.waiting.emplace(token.number, std::move(report));
  drop_old_reports(host_);
}

void publish_committed_reports(const entity_host& host, const hosted_service& owner,
                               std::string_view name, std::string_view value) {
  const stored_position token{value};
  auto& reports = host.reports();
  // Only this process has the reports of its tokens. The field `bytes` holds the incarnation.
  const bool is_own_token = name == host.node_name() && token->getBytes() == host.incarnation();
  if (is_own_token) {
    const auto [first, last] = reports.waiting.equal_range(token->getNumber());
    for (auto each = first; each != last; ++each) {
      reports.waiting_bytes -= bytes_of_report(each->second);
      std::visit(report_publisher{host.node(), owner.name()}, each->second);
    }
    reports.waiting.erase(first, last);
  }
  if (!reports.waiting.empty()) drop_old_reports(host);
}

}  // namespace understudy::entities
