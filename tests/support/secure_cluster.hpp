#pragma once
/// A kv cluster of real processes with TLS and users, and a blocking TLS client for its ports.

#include "runtime/core/transport/socket.hpp"
#include "runtime/core/transport/tls_channel.hpp"
#include "tests/support/client_socket.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/scoped_variable.hpp"
#include "tests/support/test_authority.hpp"

#include <arpa/inet.h>
#include <fstream>
#include <iterator>
#include <map>
#include <sys/socket.h>

namespace understudy::test {

/// Returns a socket that is connected to a loopback port, and whose calls time out after 60 s.
inline owned_socket connect_to_port(std::uint16_t port) {
  owned_socket socket{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  const timeval timeout{60, 0};
  ::setsockopt(socket.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  ::setsockopt(socket.get(), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return {};
  return socket;
}

inline void send_raw(const owned_socket& socket, std::string_view bytes) {
  (void)::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
}

/// Returns the next bytes from `socket`, or an empty string once the connection has ended. Throws
/// on a timeout.
inline std::string receive_raw(const owned_socket& socket) {
  std::string bytes(16u << 10, '\0');
  const auto count = ::recv(socket.get(), bytes.data(), bytes.size(), 0);
  if (count < 0 && errno == EAGAIN) throw std::runtime_error{"the node neither replies nor closes"};
  bytes.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
  return bytes;
}

class tls_client {
 public:
  /// Connects and sends the first handshake message. The first send() finishes the handshake.
  tls_client(std::uint16_t port, tls_credentials_ptr credentials)
      : socket_(connect_to_port(port)), channel_(std::move(credentials), "127.0.0.1", outgoing_) {
    flush();
  }

  const owned_socket& socket() const { return socket_; }
  tls_state state() const { return channel_.state(); }

  void send(std::string_view plaintext) {
    while (state() == tls_state::handshaking && receive()) {
    }
    channel_.seal(plaintext, outgoing_);
    flush();
  }
  void send_close_notify() {
    channel_.close(outgoing_);
    flush();
  }
  /// Returns the data up to and including `end`, or all data if the connection ends first.
  std::string read_until(std::string_view end) {
    while (received_.find(end) == std::string::npos && receive()) {
    }
    const auto at = received_.find(end);
    auto data = received_.substr(0, at == std::string::npos ? at : at + end.size());
    received_.erase(0, data.size());
    return data;
  }
  std::string read_to_end() {
    while (receive()) {
    }
    return std::exchange(received_, {});
  }
  /// Sends an inline Redis command, and returns the first line of the reply without CRLF.
  std::string run(const std::string& command) {
    send(command + "\r\n");
    const auto line = read_until("\r\n");
    return line.substr(0, line.find('\r'));
  }

 private:
  void flush() { send_raw(socket_, std::exchange(outgoing_, {})); }
  bool receive() {
    const auto bytes = receive_raw(socket_);
    channel_.receive(bytes, received_, outgoing_);
    return !bytes.empty();
  }

  owned_socket socket_;
  std::string outgoing_;
  std::string received_;
  tls_channel channel_;
};

/// The cluster has the users admin (operate), writer (write), reader (read) and shop (write, with
/// the prefixes "shop:" and "cart:").
class secure_cluster : public process_cluster {
 public:
  explicit secure_cluster(std::vector<std::string> names, const std::string& cluster_keys = "",
                          const std::string& node_keys = "")
      : process_cluster(std::move(names), "", "", "lan") {
    replace_in(config_file(), "[cluster]\n",
               "[cluster]\nusers = \"" + users_file() + "\"\n" + cluster_keys);
    for (const auto& node : nodes()) {
      if (tls_from_environment())
        replace_in(config_file(), "tls = \"" + directory() + "/certs/" + node + "\"\n", "");
      const auto name = "name = \"" + node + "\"\n";
      replace_in(config_file(), name,
                 name + node_keys + "tls = \"" + authority.issue_node(node) + "\"\n");
    }
    secrets["admin"] = last_line_of("users add admin --role operate --file " + users_file());
    secrets["writer"] = last_line_of("users add writer --role write --file " + users_file());
    secrets["reader"] = last_line_of("users add reader --role read --file " + users_file());
    secrets["shop"] = last_line_of(
        "users add shop --role write --prefix shop: --prefix cart: --file " + users_file());
    start_all();
    for (const auto& node : nodes())
      if (!is_ready(node)) throw std::runtime_error{"node is not ready: " + output(node)};
  }

  static void replace_in(const std::string& file, const std::string& from, const std::string& to) {
    std::ifstream in{file};
    std::string text{std::istreambuf_iterator<char>{in}, {}};
    std::ofstream{file} << text.replace(text.find(from), from.size(), to);
  }

  std::string users_file() const { return directory() + "/users.toml"; }
  /// Runs a command as the user admin, if that user exists already.
  command_result operate(const std::string& words) const {
    const scoped_variable secret{"UNDERSTUDY_SECRET",
                                 secrets.contains("admin") ? secrets.at("admin") : ""};
    return command("a", words);
  }

  /// Like operate(), but returns the last line of the output, and throws if the command fails.
  std::string last_line_of(const std::string& words) const {
    auto [code, text] = operate(words);
    if (code != 0) throw std::runtime_error{words + ": " + text};
    text.pop_back();
    return text.substr(text.rfind('\n') + 1);
  }

  /// Changes the users of the running cluster, and returns the last line of the output.
  std::string users(const std::string& words) const { return last_line_of("users " + words); }

  bool is_ready(const std::string& node) const {
    return eventually([&] { return https("GET /readyz", "", "", node).starts_with("200"); });
  }
  /// Waits until `node` has printed `text`.
  bool logs(const std::string& text, const std::string& node = "a") const {
    return eventually([&] { return output(node).find(text) != std::string::npos; });
  }

  /// Returns a Redis connection to node a. Logs in unless `user` is empty.
  std::unique_ptr<tls_client> redis(const std::string& user = "") const {
    auto client = std::make_unique<tls_client>(redis_port("a"), anonymous);
    if (!user.empty() && client->run("AUTH " + user + " " + secrets.at(user)) != "+OK")
      throw std::runtime_error{user + " cannot log in"};
    return client;
  }

  std::string bearer(const std::string& user) const {
    return "Authorization: Bearer " + secrets.at(user) + "\r\n";
  }
  /// Sends a request such as "GET /path". Returns the response, starting at the status code.
  std::string https(const std::string& request, const std::string& headers = "",
                    const std::string& body = "", const std::string& node = "a",
                    const tls_credentials_ptr& certificate = nullptr) const {
    tls_client client{admin_port(node), certificate ? certificate : anonymous};
    client.send(request + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n" + headers +
                "Content-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
    return client.read_to_end().erase(0, 9);
  }

  test_authority authority;
  tls_credentials_ptr anonymous = authority.anonymous_credentials();
  std::map<std::string, std::string> secrets;
};

}  // namespace understudy::test
