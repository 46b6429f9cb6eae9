#pragma once
/// Serves a protocol of your own over TCP. docs/write/connections.md is the guide.

#include <understudy/plain_actor.hpp>

namespace understudy {

/// The client of a connection. Behind a proxy, this is the proxy.
struct connection_peer {
  std::string address;     ///< The IP address, such as "192.0.2.7" or "2001:db8::7".
  std::uint16_t port = 0;  ///< The client's TCP port.
  /// The user that the client's certificate names. Empty without a certificate, or if the cluster
  /// has users and did not accept the certificate for this user when the client connected.
  std::string user;
};

/// The base class of a plain actor that serves one TCP connection. It has all members of `actor`,
/// but no address, and so no requests.
///
/// The actor ends with its connection. If the client leaves, the actor first gets the received
/// input, the results of its calls and jobs, and the first result of each watch. Then stop() runs,
/// unless the actor has failed. Its calls are sent, and it can await them as a coroutine. No
/// earlier callback runs any more, and what it writes reaches the client only in a shutdown. An
/// exception closes only this connection.
class connection : public actor {
 public:
  /// Receives the next piece of the input, which is valid until the function returns. A piece may
  /// end anywhere. To use `co_await`, spawn() a coroutine. The input waits for start(), and while
  /// the client does not read, or many calls or jobs are pending.
  virtual void on_bytes(std::string_view bytes) = 0;

 protected:
  /// Returns the client. Available from start() on.
  const connection_peer& peer() const {
    scope("peer()");
    return peer_;
  }
  /// Sends `bytes` to the client, without blocking. Does nothing after close().
  void write(std::string_view bytes) {
    if (!checked("write()").is_closing_) output_ += bytes;
  }
  /// Ends this actor once the running handler or callback has returned. The client still receives
  /// what has been written. Further input and callbacks are discarded.
  void close() { checked("close()").is_closing_ = true; }
  /// Holds back further calls of on_bytes() until resume_reading().
  void pause_reading() { checked("pause_reading()").is_paused_ = true; }
  /// Undoes pause_reading(). on_bytes() runs after the running handler or callback has returned.
  void resume_reading() { checked("resume_reading()").is_paused_ = false; }

 private:
  friend class detail::connection_host;
  connection& checked(const char* member) {
    scope(member);
    return *this;
  }

  connection_peer peer_;
  std::string output_;  ///< Has been written, but not yet passed to the socket.
  bool is_paused_ = false;
  bool is_closing_ = false;
};

/// Defines a plain actor of the class `T` for each TCP connection, for `app::actors`.
/// @param key the actor's name, and the key in `[[node]]` whose value is the listen address:
///   lowercase letters, digits, '-' and '_'. A node without this key does not listen.
/// @param args the constructor arguments. Each object is constructed from copies of them.
template <class T, class... Args>
app_actor on_each_connection(std::string key, Args... args) {
  static_assert(std::is_base_of_v<connection, T>,
                "the actor of a connection derives publicly from understudy::connection");
  static_assert(
      std::is_same_v<typename T::requests, list<>> && std::is_same_v<typename T::messages, list<>>,
      "the actor of a connection receives no requests: let it watch an entity instead");
  static_assert(!detail::has_allow<T, principal> || !detail::declares_allow<T>,
                "the actor of a connection receives no requests, so allow() would never run: check "
                "the client in on_bytes()");
  detail::check_constructor_arguments<Args...>();
  return {.name = key,
          .start = {},
          .make_instance = [args...] { return std::make_shared<T>(args...); },
          .connection = detail::describe_actor<T>(key)};
}

}  // namespace understudy
