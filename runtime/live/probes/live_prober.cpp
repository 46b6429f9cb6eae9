#include "runtime/live/probes/live_prober.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/probes/live_command.hpp"

#include <kj/compat/http.h>

#include <csignal>

namespace understudy {

namespace {

probe_result unhealthy(std::string reason) {
  return {false, std::move(reason)};
}

/// Reads the response only up to its status code. The headers must not matter, because a check is
/// often answered by a script that prints little more than a status line.
kj::Promise<probe_result> probe_http(kj::AsyncIoStream& stream, const probe_request& probe) {
  const auto host = probe.host.empty() ? to_string(probe.address) : probe.host;
  const http_request get{
      "GET", "", "", {}, {{"User-Agent", "understudy"}, {"Connection", "close"}}};
  auto request = kj_headers_of(get, host).serializeRequest(kj::HttpMethod::GET, probe.path.c_str());

  // Read the start of the status line into a buffer that already ends like a complete head, so that
  // KJ's parser accepts it.
  constexpr auto size = std::string_view{"HTTP/1.1 200"}.size();
  auto head = kj::str(kj::repeat(' ', size), "\r\n\r\n");
  return stream.write(request.begin(), request.size())
      .attach(kj::mv(request))
      .then([&stream, into = head.begin()] { return stream.read(into, size); })
      .then([&probe, head = kj::mv(head)]() mutable {
        const auto parsed = kj::HttpHeaders{kj_header_table()}.tryParseResponse(head);
        if (!parsed.is<kj::HttpHeaders::Response>()) return unhealthy("invalid HTTP response");
        const auto code = static_cast<int>(parsed.get<kj::HttpHeaders::Response>().statusCode);
        if (code >= probe.status_min && code <= probe.status_max) return probe_result{true, {}};
        return unhealthy("status " + std::to_string(code));
      });
}

/// Connects to the probe's address. That completes a TCP probe, and an HTTP probe goes on.
kj::Promise<probe_result> probe_port(io_loop& io, const probe_request& probe) {
  // The address must be numeric, so that a slow name server cannot fail the check.
  const auto address = has_host_name(probe.address) ? failure{} : resolve_host(probe.address);
  if (!address) return unhealthy(probe.address.host + " is not an IP address");
  return connect_socket(io, (*address).front())
      .then([&io, &probe](connected_socket made) -> kj::Promise<probe_result> {
        if (!made.socket) {
          // The reason continues a sentence, so it starts in lower case.
          auto reason = std::generic_category().message(made.error);
          reason[0] = ascii_lower(reason[0]);
          return unhealthy(reason);
        }

        // Thousands of probes in TIME_WAIT would fill the kernel's connection table.
        reset_at_close(made.socket.get());
        if (probe.kind == probe_kind::tcp) return probe_result{true, {}};
        auto stream = io.stream_of(std::move(made.socket));
        return probe_http(*stream, probe).attach(kj::mv(stream));
      });
}

/// The process group of a command probe. The destructor kills and reaps the command.
struct probe_process {
  started_command command;

  /// The group's id cannot be reused before waitpid() has reaped the command.
  void kill() const {
    if (command.pid > 0) (void)::kill(-command.pid, SIGKILL);
  }
  /// Kills what is left of the group, and returns how the command has ended. Blocks until then.
  status reap() {
    kill();
    return await_exit(std::exchange(command.pid, -1));
  }
  ~probe_process() {
    if (command.pid > 0) (void)reap();
  }
};

/// Starts the command of a command probe as `process`. That takes a thread which nobody waits for,
/// because posix_spawn() blocks for as long as the file server of a script is silent.
kj::Promise<status> start_command(const probe_request& probe,
                                  const std::shared_ptr<probe_process>& process) try {
  if (probe.kind != probe_kind::command) return status{done{}};
  if (probe.command.empty())
    return status{failure{errc::invalid_config,
                          "the node's own configuration file has no command for this check"}};

  auto start = kj::newPromiseAndCrossThreadFulfiller<status>();
  const auto ended = std::make_shared<decltype(start.fulfiller)>(kj::mv(start.fulfiller));
  start_thread_without_signals([ended, probe, process] {
    auto started = start_without_output(probe.command, probe.environment);
    if (started) process->command = std::move(*started);
    (*ended)->fulfill(started ? status{done{}} : status{started.error()});
  }).detach();
  return kj::mv(start.promise);
} catch (const std::system_error& error) {
  return status{failure{errc::io_failed, error.what()}};
}

/// Resolves when the command has exited.
kj::Promise<probe_result> probe_command(io_loop& io, probe_process& process) {
  return io.when_readable(process.command.pidfd.get()).then([&process] {
    const auto outcome = process.reap();
    if (!outcome) return probe_result{false, outcome.error().text};
    return probe_result{true, ""};
  });
}

/// Starts a probe of any kind. An exception becomes an unhealthy result.
kj::Promise<probe_result> start_probe(io_loop& io, const probe_request& probe,
                                      probe_process& process) {
  const auto start = [&] {
    return probe.kind == probe_kind::command ? probe_command(io, process) : probe_port(io, probe);
  };
  return kj::evalNow(start).catch_([](kj::Exception&& error) {
    return unhealthy(error.getType() == kj::Exception::Type::DISCONNECTED
                         ? "connection closed before the HTTP status line"
                         : error.getDescription().cStr());
  });
}

}  // namespace

void live_prober::run(const probe_request& request, std::chrono::milliseconds timeout,
                      caf::actor receiver, std::function<void(const probe_result&)> on_done) {
  thread_.start([request, timeout, receiver, report = std::move(on_done),
                 process = std::make_shared<probe_process>()](io_loop& io) mutable {
    return start_command(request, process)
        .then([&](const status& started) {
          return io.within(timeout,
                           started ? start_probe(io, request, *process)
                                   : kj::Promise<probe_result>{unhealthy(started.error().text)});
        })
        .then([&](std::optional<probe_result> outcome) -> kj::Promise<void> {
          // Report at once, even if a command that has timed out is still running.
          const auto late = "no response within " + std::to_string(timeout.count()) + " ms";
          post(receiver,
               task{std::bind_front(std::move(report), outcome.value_or(unhealthy(late)))});
          if (outcome || !process->command.pidfd) return kj::READY_NOW;

          // A command that waits for a dead file server dies late, and must not block the thread.
          process->kill();
          return io.when_readable(process->command.pidfd.get());
        });
  });
}

}  // namespace understudy
