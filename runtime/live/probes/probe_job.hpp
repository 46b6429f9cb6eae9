#pragma once
/// One running health check probe, backed by a socket or a child process. The live prober polls the
/// job's descriptor and calls on_ready(). No function blocks.

#include "runtime/core/net/socket.hpp"
#include "runtime/ports/prober.hpp"

#include <memory>
#include <optional>

namespace understudy {

class probe_job {
 public:
  virtual ~probe_job() = default;
  virtual int descriptor() const = 0;
  virtual short events() const = 0;  ///< Returns the event mask for poll().
  /// Advances the probe when the descriptor is ready. Returns the result if the probe has finished,
  /// and nullopt otherwise.
  virtual std::optional<probe_result> on_ready() = 0;
  /// Aborts the health probe after a timeout. Returns true if this probe_job may be destroyed
  /// immediately. Returns false if the caller must keep polling descriptor() until on_ready()
  /// returns a result, which the caller discards.
  virtual bool cancel() { return true; }
};

/// The outcome of starting a probe: either a running job or an immediate result.
struct started_probe {
  std::unique_ptr<probe_job> job;
  /// The outcome of a health probe that finished immediately. Valid only if `job` is null.
  probe_result result;
};
started_probe start_probe(const probe_request& probe);

/// Starts a probe that runs `command`. Defined in probe_command.cpp.
started_probe start_command(const probe_request& probe);

}  // namespace understudy
