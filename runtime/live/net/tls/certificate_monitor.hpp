#pragma once
/// Reloads a node's certificate files once per second, and reports renewals, rejected files and an
/// approaching expiry as events and metrics. The monitor owns a thread, because reading the files
/// may block.

#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <thread>

namespace understudy {

class certificate_monitor {
 public:
  /// Starts the thread, which runs until the monitor is destroyed.
  certificate_monitor(node_ptr node, std::shared_ptr<certificate_store> store);

 private:
  void run(const std::stop_token& stop);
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
  std::jthread thread_;  ///< Declared last, so that the thread stops first.
};

}  // namespace understudy
