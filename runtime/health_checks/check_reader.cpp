#include "runtime/health_checks/check_reader.hpp"

namespace understudy {

namespace {

using std::chrono::milliseconds;

const char* name_of(probe_kind kind) {
  switch (kind) {
    case probe_kind::tcp: return "tcp";
    case probe_kind::http: return "http";
    case probe_kind::command: return "command";
  }
  return "?";
}

probe_kind read_kind(const toml_reader& from, probe_kind fallback) {
  auto chosen = from.choice_or("type", {"tcp", "http", "command"}, name_of(fallback));
  if (chosen == "http") return probe_kind::http;
  return chosen == "command" ? probe_kind::command : probe_kind::tcp;
}

/// Rejects `keys`, which belong to probes of `kind`, in a check of another kind. If they were
/// ignored, an operator who forgets `type = "http"` would get a check that only connects.
void require_probe_kind(const toml_reader& from, std::initializer_list<const char*> keys,
                        probe_kind kind, probe_kind actual) {
  for (const auto* key : keys)
    if (kind != actual && from.has(key))
      from.fail(key, std::string{"is for type = \""} + name_of(kind) + "\"; this check is \"" +
                         name_of(actual) + "\"");
}

/// Reads a string that is inserted into an HTTP request line or header. Spaces and control
/// characters are rejected, because they would break the request.
std::string read_printable(const toml_reader& from, const char* key, const std::string& fallback) {
  auto text = from.string_or(key, fallback);
  for (const char c : text)
    if (c <= ' ' || c >= 0x7f) from.fail(key, "must be printable ASCII without spaces");
  return text;
}

/// Reads an HTTP status code (RFC 9110, 15).
int read_status(const toml_reader& from, const char* key, int fallback) {
  return static_cast<int>(from.integer_or(key, 100, 599, fallback));
}

/// Reads the request of an HTTP probe, and the range of the status codes that count as healthy.
void read_http(const toml_reader& from, probe_request& out) {
  out.path = read_printable(from, "path", out.path);
  if (!out.path.starts_with('/')) from.fail("path", "must begin with /");
  out.host = read_printable(from, "host", out.host);
  out.status_min = read_status(from, "status_min", out.status_min);
  out.status_max = read_status(from, "status_max", out.status_max);
  if (out.status_max < out.status_min)
    from.fail("status_max", "must be at least status_min (" + std::to_string(out.status_min) +
                                "), is " + std::to_string(out.status_max));
}

void read_command(const toml_reader& from, probe_request& out) {
  if (from.has("command")) out.command = from.with_variables().strings("command");
  // With an absolute path, the program does not depend on the node's PATH or working directory.
  if (out.command.empty() || !out.command.front().starts_with('/'))
    from.fail("command", "must be the absolute path of a program, and its arguments");
}

}  // namespace

check_config read_check(const toml_reader& from, const check_config& fallback,
                        const cluster_config& cluster) {
  from.allow_only({"type", "interval_ms", "timeout_ms", "rise", "fall", "path", "host",
                   "status_min", "status_max", "command"});
  auto check = fallback;
  auto& probe = check.probe;

  // The kind of probe decides which other keys are allowed.
  probe.kind = read_kind(from, probe.kind);
  require_probe_kind(from, {"path", "host", "status_min", "status_max"}, probe_kind::http,
                     probe.kind);
  require_probe_kind(from, {"command"}, probe_kind::command, probe.kind);

  // A probe must end before the next one starts, so the default timeout shrinks with the interval.
  check.interval =
      milliseconds{from.integer_or("interval_ms", 5, hour_ms, fallback.interval.count())};
  const auto default_timeout = std::min(fallback.timeout, check.interval);
  check.timeout = milliseconds{from.integer_or("timeout_ms", 1, hour_ms, default_timeout.count())};
  if (check.timeout > check.interval)
    from.fail("timeout_ms", "must be at most interval_ms (" +
                                std::to_string(check.interval.count()) + "), is " +
                                std::to_string(check.timeout.count()));

  // The numbers of consecutive results that mark the target up and down.
  check.rise = static_cast<std::uint32_t>(from.integer_or("rise", 1, 1000, fallback.rise));
  check.fall = static_cast<std::uint32_t>(from.integer_or("fall", 1, 1000, fallback.fall));

  // A command is never taken from settings that came over the network. See the header.
  if (probe.kind == probe_kind::http) read_http(from, probe);
  if (probe.kind == probe_kind::command && !cluster.is_received()) read_command(from, probe);
  return check;
}

}  // namespace understudy
