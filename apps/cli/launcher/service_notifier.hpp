#pragma once
/// Reports the state of the process to a service manager, with systemd's notification protocol
/// (sd_notify(3)). Without the environment variable NOTIFY_SOCKET, the functions do nothing.

#include <string>

namespace understudy {

class service_notifier {
 public:
  /// Takes NOTIFY_SOCKET out of the environment, so that no child process reports in the name of
  /// this process. Must run before any thread starts.
  service_notifier();

  /// Sends the line that `systemctl status` shows while the process starts.
  void report_waiting(const std::string& reason) const { send("STATUS=" + reason); }
  /// Reports that the startup is complete.
  void report_ready() const { send("READY=1\nSTATUS="); }
  /// Reports that the shutdown has begun.
  void report_stopping() const { send("STOPPING=1"); }

 private:
  void send(const std::string& message) const;

  std::string address_;  ///< The path of a Unix socket. A leading zero byte marks an abstract name.
};

}  // namespace understudy
