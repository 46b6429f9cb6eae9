#pragma once
/// The actor that posts a node's spans to an OpenTelemetry collector, as OTLP over HTTP in JSON.
///
/// The exporter receives the spans through the same hook as a program's own SDK would. It has one
/// request in flight, which a thread of its own encodes and sends, so a slow or dead collector
/// delays nothing else. The waiting spans take from the node's memory account. Spans that do not
/// fit, and those of a failed request, are dropped and counted. A stopping exporter sends its
/// waiting spans first.

#include <understudy/span.hpp>

#include "runtime/node/node_actor.hpp"

#include <string>

namespace understudy {

struct exporter_settings {
  std::string endpoint;  ///< The collector's URL.
  std::string program;   ///< The attribute `service.name`.
  std::string version;   ///< The attribute `service.version`, or empty.
};

/// How long a stopping node waits for the collector.
inline constexpr std::chrono::seconds span_drain_timeout{1};

/// Returns the hook that passes spans to the exporter of `node`, which must outlive the hook.
span_hook make_export_hook(const node_context& node);

/// Requires that `node` has a tracer.
caf::actor spawn_span_exporter(caf::actor_system& system, const node_ptr& node,
                               const exporter_settings& settings);

}  // namespace understudy
