#pragma once
/// Reloads a node's certificate files, and reports renewals, rejected files and an approaching
/// expiry as events and metrics.

#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

namespace understudy {

class certificate_monitor {
 public:
  certificate_monitor(node_ptr node, std::shared_ptr<certificate_store> store);

  /// Call once per second, on a thread of its own, because reading the files may block.
  void check();

 private:
  void reload();
  void report_expiry();
  void log_event(const std::string& text) const;

  node_ptr node_;
  std::shared_ptr<certificate_store> store_;
  metrics::gauge expires_at_;
  metrics::gauge expiring_;
  metrics::gauge files_rejected_;
  log_limiter rejections_;
  bool last_reload_failed_ = false;
  /// The last warning about the expiry, and when the monitor repeats that warning.
  std::string warning_;
  time_point repeat_warning_at_;
};

}  // namespace understudy
