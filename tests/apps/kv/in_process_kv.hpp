#pragma once
/// Runs the kv service and its Redis protocol handling in process, without sockets, actors or
/// replication. Tests pass in request bytes and get back reply bytes.

#include "apps/kv/frontend/protocol/connection.hpp"
#include "tests/apps/kv/map_view.hpp"

#include <capnp/message.h>

#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "apps/kv/kv.capnp.h"

namespace kv::test {

class in_process_kv {
 public:
  explicit in_process_kv(understudy::service service = make_service())
      : service_(std::move(service)) {
    server_.now = [this] { return understudy::time_point{std::chrono::milliseconds{view.now}}; };
  }

  /// Sends `bytes` on the connection with index `client`, and returns the reply bytes.
  std::string send(std::string_view bytes, std::size_t client = 0) {
    while (connections_.size() <= client) connections_.emplace_back(session{});
    auto& protocol = connections_[client];
    protocol.receive({bytes.data(), bytes.size()});
    do {
      // Command indexes and serialized replies.
      std::vector<std::pair<std::uint32_t, std::string>> batch;
      protocol.process_input(
          server_, [&](std::uint32_t i, std::span<const std::string_view> arguments,
                       const transaction* all) {
            batch.emplace_back(i, all != nullptr
                                      ? execute(*all)
                                      : execute_command({arguments.begin(), arguments.end()}));
            return nullptr;
          });
      protocol.release_input();
      for (const auto& [i, reply] : batch) {
        capnp::FlatArrayMessageReader reader{understudy::as_words(reply),
                                             understudy::record_reader_options()};
        protocol.complete(i, reader.getRoot<Reply>());
      }
    } while (protocol.has_input());
    return std::exchange(protocol.replies().output(), {});
  }

  std::string command(const std::vector<std::string>& arguments) {
    return send(as_resp(arguments));
  }
  /// Executes a command directly and returns the Reply as a serialized Cap'n Proto message.
  std::string execute_command(const std::vector<std::string>& arguments) {
    capnp::MallocMessageBuilder request;
    auto into = request.initRoot<Command>().initArguments(static_cast<unsigned>(arguments.size()));
    for (unsigned at = 0; at < arguments.size(); ++at)
      into.set(at,
               {reinterpret_cast<const capnp::byte*>(arguments[at].data()), arguments[at].size()});
    return run<Command>(request);
  }
  bool closing() const { return connections_.front().closing(); }
  /// Runs the service's periodic expiry task once. Returns true if the task has more work now.
  bool periodic_task() { return service_.periodic_tasks().at(0).run(view); }

  static std::string as_resp(const std::vector<std::string>& arguments) {
    std::string bytes = "*" + std::to_string(arguments.size()) + "\r\n";
    for (const auto& each : arguments)
      bytes += "$" + std::to_string(each.size()) + "\r\n" + each + "\r\n";
    return bytes;
  }

  map_view view;

 private:
  std::string execute(const transaction& all) {
    capnp::MallocMessageBuilder request;
    all.fill(request.initRoot<Transaction>());
    return run<Transaction>(request);
  }
  template <class Request>
  std::string run(capnp::MallocMessageBuilder& request) {
    capnp::MallocMessageBuilder reply;
    service_.find(capnp::typeId<Request>())
        ->run(view, request.getRoot<capnp::AnyPointer>().asReader(), reply);
    return understudy::to_bytes(reply);
  }

  understudy::service service_;
  server_info server_;
  std::deque<connection> connections_;
};

}  // namespace kv::test
