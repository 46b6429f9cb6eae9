// The path of a span:
// 1. The hook from make_export_hook() posts it to the actor, and add() queues it.
// 2. After `export_delay`, or once a batch is full, send_next_batch() starts a thread.
// 3. On that thread, span_batch::send() encodes the spans and posts them to the collector.
// 4. Back in the actor, on_sent() releases their memory and counts the lost spans.

#include "actors/admin/tracing/span_exporter.hpp"

#include <understudy/version.hpp>

#include "actors/entity/entity_host.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/telemetry/tracer.hpp"
#include "runtime/ports/http_transport.hpp"

#include <caf/actor_system.hpp>

#include <deque>

#include "actors/admin/tracing/otlp.capnp.h"

namespace understudy {

namespace {

using span_attributes = decltype(span::attributes);

/// The default of OpenTelemetry's batch span processor.
constexpr std::size_t export_batch_spans_max = 512;
/// How long a span waits for further spans. The delay is short, because a crash loses these spans.
constexpr std::chrono::milliseconds export_delay{200};
/// Limits the log to one line about dropped spans in this time.
constexpr std::chrono::minutes drop_log_interval{1};

actor_key span_exporter_key() {
  return actor_key_of("span exporter");
}

/// One request to the collector. The sending thread owns this object until send() returns.
struct span_batch {
  std::vector<span> spans = {};
  std::size_t bytes = 0;
  std::optional<std::size_t> lost = {};  ///< The number of lost spans. Set by send().
  std::string failure = "no thread could be started";

  /// Posts the spans to the collector at `url`, and sets `lost` and `failure`. Blocks.
  void send(http_transport& transport, const std::string& url, const span_attributes& resource,
            std::stop_token stop);
};

class span_exporter final : public node_actor {
 public:
  span_exporter(caf::actor_config& config, node_ptr context, const exporter_settings& settings)
      : node_actor(config, std::move(context)),
        endpoint_(settings.endpoint),
        resource_{{"service.name", settings.program},
                  {"service.namespace", node().cluster},
                  {"service.instance.id", node().name}} {
    if (!settings.version.empty()) resource_["service.version"] = settings.version;
    set_stop_handler([this] { on_stop(); });
  }

  const char* name() const override { return "span exporter"; }

  caf::behavior make_behavior() override {
    register_as(span_exporter_key());
    return serve({}, {[this](const span& finished) { add(finished); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    stop_.request_stop();
    waiting_.clear();
    claim_.set(0);
  }

 private:
  /// Sends the waiting spans before the actor quits, but does not wait long for a dead collector.
  void on_stop() {
    after(span_drain_timeout, [this] { quit(); });
    send_next_batch();
  }

  void add(const span& finished) {
    // A slow collector must not exhaust the node's memory.
    const auto bytes = footprint_of(finished);
    if (claim_.bytes() + bytes > claim_.limit()) {
      node().entity_host->tracer()->count_dropped(span_loss::queue_full);
      return;
    }
    claim_.add(bytes);
    waiting_.push_back(finished);
    schedule_batch();
  }

  void schedule_batch() {
    // There is no reason to wait if the batch is full, or if the node is stopping.
    if (waiting_.size() >= export_batch_spans_max || is_stopping()) {
      send_next_batch();
      return;
    }

    if (waiting_.empty()) return;
    export_timer_.start_unless_running(*this, export_delay, [this] { send_next_batch(); });
  }

  void send_next_batch() {
    if (is_sending_) return;  // on_sent() continues.
    if (waiting_.empty()) {
      if (is_stopping()) quit();
      return;
    }

    // The spans keep their share of the memory claim until the request has ended.
    const auto batch = std::make_shared<span_batch>();
    while (!waiting_.empty() && batch->spans.size() < export_batch_spans_max) {
      batch->spans.push_back(std::move(waiting_.front()));
      waiting_.pop_front();
      batch->bytes += footprint_of(batch->spans.back());
    }

    // The sending thread gets copies, because it may outlive this actor.
    is_sending_ = true;
    node().ports.executor->run_blocking(
        [batch, transport = node().ports.http, url = endpoint_, resource = resource_,
         stop = stop_.get_token()] {
          if (transport)
            batch->send(*transport, url, resource, stop);
          else
            batch->failure = "a simulation has no network; set cluster_options::answer_http";
        },
        handle(), task{[this, batch] { on_sent(*batch); }});
  }

  void on_sent(const span_batch& batch) {
    is_sending_ = false;
    claim_.remove(batch.bytes);

    // A failed request is not repeated. If send() has never run, the whole batch is lost.
    const auto lost = batch.lost.value_or(batch.spans.size());
    node().entity_host->tracer()->count_dropped(span_loss::export_failed, lost);
    if (lost > 0 && now() >= next_log_at_) {
      next_log_at_ = now() + drop_log_interval;
      node().ports.log->write(severity::event,
                              "spans are dropped, because the collector does not take them: " +
                                  printable(batch.failure) + "; check tracing.endpoint");
    }
    schedule_batch();
  }

  const std::string endpoint_;
  span_attributes resource_;
  std::deque<span> waiting_;
  memory_claim claim_{&node(), memory_use::spans};  ///< For the waiting spans and the batch.
  std::stop_source stop_;
  timer export_timer_;
  bool is_sending_ = false;
  time_point next_log_at_{};
};

void write_attributes(capnp::List<otlp::KeyValue>::Builder out, const span_attributes& all) {
  unsigned next = 0;
  for (const auto& [name, value] : all) {
    auto each = out[next];
    ++next;
    each.setKey(name);
    if (const auto* text = std::get_if<std::string>(&value))
      each.getValue().setStringValue(*text);
    else
      each.getValue().setIntValue(std::get<std::int64_t>(value));
  }
}

void write_span(otlp::Span::Builder out, const span& from) {
  // The status codes of OTLP.
  constexpr std::uint8_t status_unset = 0;
  constexpr std::uint8_t status_error = 2;

  out.setTraceId(from.trace_id);
  out.setSpanId(from.span_id);
  if (!from.parent_id.empty()) out.setParentSpanId(from.parent_id);
  out.setName(from.name);
  out.setKind(static_cast<std::uint8_t>(from.kind));
  out.setStartTimeUnixNano(from.start_ns);
  out.setEndTimeUnixNano(from.end_ns);
  write_attributes(out.initAttributes(static_cast<unsigned>(from.attributes.size())),
                   from.attributes);
  out.getStatus().setCode(from.is_error ? status_error : status_unset);

  // A span links to at most one span of another trace.
  if (from.linked_trace_id.empty()) return;
  auto link = out.initLinks(1)[0];
  link.setTraceId(from.linked_trace_id);
  link.setSpanId(from.linked_span_id);
}

/// Returns the body of a request. `resource` describes the node that has produced `spans`.
std::string encode_export_request(const std::vector<span>& spans, const span_attributes& resource) {
  return make_json<otlp::ExportRequest>([&](otlp::ExportRequest::Builder request) {
    auto all = request.initResourceSpans(1)[0];
    write_attributes(all.getResource().initAttributes(static_cast<unsigned>(resource.size())),
                     resource);
    auto scoped = all.initScopeSpans(1)[0];
    scoped.getScope().setName("understudy");
    scoped.getScope().setVersion(std::string{version_string});
    auto list = scoped.initSpans(static_cast<unsigned>(spans.size()));
    for (unsigned i = 0; i < list.size(); ++i) write_span(list[i], spans[i]);
  });
}

void span_batch::send(http_transport& transport, const std::string& url,
                      const span_attributes& resource, std::stop_token stop) try {
  constexpr std::size_t response_bytes_max = 64u << 10;
  constexpr std::size_t quoted_bytes_max = 200;
  if (lost) return;  // The simulator repeats work items.

  // All spans count as lost until the collector has confirmed the request.
  lost = spans.size();
  const auto response = transport.exchange({.method = "POST",
                                            .url = url,
                                            .body = encode_export_request(spans, resource),
                                            .headers = {{"Content-Type", "application/json"}},
                                            .response_bytes_max = response_bytes_max},
                                           stop);
  failure = "status " + std::to_string(response.status) + ": " +
            response.body.substr(0, quoted_bytes_max);
  if (!response.ok()) return;

  // Even then, the collector may have rejected some of them.
  capnp::MallocMessageBuilder arena{32};
  auto parsed = arena.initRoot<otlp::ExportResponse>();
  (void)from_json(response.body, parsed, unknown_fields::skip);  // The body may be empty.
  lost = static_cast<std::size_t>(std::clamp<std::int64_t>(
      parsed.getPartialSuccess().getRejectedSpans(), 0, std::ssize(spans)));
} catch (const std::exception& e) {
  failure = e.what();
}

}  // namespace

span_hook make_export_hook(const node_context& node) {
  return [&node](const span& finished) {
    if (const auto exporter = node.registry->find(span_exporter_key()))
      post(exporter, span{finished});
    else
      node.entity_host->tracer()->count_dropped(span_loss::export_failed);
  };
}

caf::actor spawn_span_exporter(caf::actor_system& system, const node_ptr& node,
                               const exporter_settings& settings) {
  return system.spawn<span_exporter>(node, settings);
}

}  // namespace understudy
