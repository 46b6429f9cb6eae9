#include "runtime/live/net/links/dialer.hpp"

#include "runtime/core/config/node_endpoints.hpp"

#include <netinet/in.h>
#include <system_error>

namespace understudy {

namespace {

/// One call of connect_to().
class dial_attempt {
 public:
  dial_attempt(io_loop& io, const endpoint& address, const dial_options& options)
      : io_(io), address_(address), options_(options), lookup_(look_up(address).fork()) {}

  kj::Promise<dial_outcome> run() {
    // A timeout during the lookup leaves this error behind.
    set_unresolved(silent_name_server_text);
    auto ended = options_.last_known && has_host_name(address_)
                     ? dial_last_known_until_resolved()
                     : lookup_.addBranch().then([this](resolution found) { return dial(found); });
    if (options_.timeout) ended = ended.exclusiveJoin(io_.after(*options_.timeout));
    return ended.then([this] { return std::move(outcome_); });
  }

 private:
  static constexpr std::chrono::seconds time_per_address{1};

  /// A name server that is down lets a lookup wait for many seconds. The last known address is
  /// therefore dialed once per second while the lookup goes on.
  kj::Promise<void> dial_last_known_until_resolved() {
    return io_.within(time_per_address, lookup_.addBranch()).then([this](auto&& found) {
      // `found` is empty while the lookup goes on, and holds an error if the lookup has failed.
      if (found && *found) return dial(*found);
      return connect(*options_.last_known).then([this, found](int error) -> kj::Promise<void> {
        if (error == 0) return kj::READY_NOW;

        // dial() reports the failed lookup as the error.
        return found ? dial(*found) : dial_last_known_until_resolved();
      });
    });
  }

  /// Tries the IP addresses in turn, starting with number `next`.
  kj::Promise<void> dial(const resolution& found, std::size_t next = 0, bool all_refused = true) {
    if (!found) {
      set_unresolved(found.error().text);
      return kj::READY_NOW;
    }

    // The overall timeout may end the attempt during this connect, and then reports this error.
    set_error((*found)[next], ETIMEDOUT);
    return connect((*found)[next])
        .then([this, found, next, all_refused](int error) -> kj::Promise<void> {
          if (error == 0) return kj::READY_NOW;

          // A refusal proves that the peer is down only if every address of the host refuses.
          const bool refused = all_refused && error == ECONNREFUSED;
          if (next + 1 < (*found).size()) return dial(found, next + 1, refused);
          set_error((*found)[next], error);
          outcome_.refused = refused;
          return kj::READY_NOW;
        });
  }

  /// Resolves to an errno value, or to 0 once `outcome_` has the socket.
  kj::Promise<int> connect(const resolved_address& to) {
    return io_.within(time_per_address, connect_socket(io_, to, options_.local))
        .then([this](std::optional<connected_socket> made) {
          if (made && made->socket) outcome_ = {std::move(made->socket), false, {}};
          return made ? made->error : ETIMEDOUT;
        });
  }

  void set_unresolved(const std::string& reason) {
    outcome_.error = to_string(address_) + ": the name does not resolve (" + reason + ")";
  }
  void set_error(const resolved_address& to, int error) {
    outcome_.error = to_string(address_) +
                     (has_host_name(address_) ? " (" + address_text(to.storage) + "): " : ": ") +
                     std::generic_category().message(error);
  }

  io_loop& io_;
  const endpoint address_;
  const dial_options options_;
  kj::ForkedPromise<resolution> lookup_;
  dial_outcome outcome_;  ///< During each wait, the outcome that a timeout would have.
};

/// Returns true if nothing listens on a local port, and the kernel has picked the same port as the
/// source port (TCP simultaneous open).
bool is_connected_to_itself(int descriptor) {
  resolved_address local, remote;
  return ::getsockname(descriptor, local.get(), &local.size) == 0 &&
         ::getpeername(descriptor, remote.get(), &remote.size) == 0 && local == remote;
}

/// Returns the outcome of a non-blocking connect() whose socket has become writable.
connected_socket finish_connect(owned_socket socket) {
  int error = 0;
  socklen_t size = sizeof error;
  (void)::getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &error, &size);
  if (error != 0) return {{}, error};
  if (!is_connected_to_itself(socket.get())) return {std::move(socket)};
  reset_at_close(socket.get());  // A socket in TIME_WAIT would keep the peer from using its port.
  return {{}, ECONNREFUSED};
}

endpoint endpoint_of(const resolved_address& address) {
  const auto parsed = parse_endpoint(address_text(address.storage));
  return parsed ? *parsed : endpoint{};
}

}  // namespace

// KJ's own connect() can bind no source address, and reports no errno value.
kj::Promise<connected_socket> connect_socket(io_loop& io, const resolved_address& to,
                                             const std::vector<resolved_address>& local) {
  owned_socket s{::socket(to.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  int error = s ? bind_source(s.get(), local, to) : errno;
  if (error == 0 && ::connect(s.get(), to.get(), to.size) != 0) error = errno;
  if (error != 0 && error != EINPROGRESS) return connected_socket{{}, error};

  // The socket becomes writable when the connect has ended. KJ throws if the kernel has no memory
  // to watch another socket.
  auto ended = kj::evalNow([&] { return io.when_writable(s.get()); });
  return ended.then([socket = std::move(s)]() mutable { return finish_connect(std::move(socket)); },
                    [](kj::Exception&&) {
                      return connected_socket{{}, ENOMEM};
                    });
}

kj::Promise<dial_outcome> connect_to(io_loop& io, const endpoint& address,
                                     const dial_options& options) {
  auto attempt = kj::heap<dial_attempt>(io, address, options);
  return attempt->run().attach(kj::mv(attempt));
}

std::vector<resolved_address> local_addresses_of(const std::vector<owned_socket>& listeners) {
  std::vector<resolved_address> local;
  for (const auto& each : listeners) {
    resolved_address bound;
    if (::getsockname(each.get(), bound.get(), &bound.size) == 0) local.push_back(bound);
  }
  return local;
}

int bind_source(int descriptor, const std::vector<resolved_address>& local,
                const resolved_address& to) {
  auto sources = local;
  // A node behind a local proxy listens on loopback, from where no other machine can be reached.
  std::erase_if(sources, [&](const resolved_address& each) {
    return each.storage.ss_family != to.storage.ss_family ||
           endpoint_of(each).is_loopback() != endpoint_of(to).is_loopback();
  });
  if (sources.size() != 1) return 0;

  const auto source = with_port(sources.front(), 0);
  // Lets connect() choose the port, which connections to other peers can then share.
  set_socket_option(descriptor, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1);
  return ::bind(descriptor, source.get(), source.size) == 0 ? 0 : errno;
}

}  // namespace understudy
