#pragma once
/// Lets the clients of tests and benchmarks speak TLS on a connected socket, so that the same test
/// runs against a cluster with or without TLS. The client does not verify the server.

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <memory>
#include <sys/socket.h>

namespace understudy::test {

/// Returns true if the environment variable UNDERSTUDY_TEST_TLS is set.
inline bool tls_from_environment() {
  return std::getenv("UNDERSTUDY_TEST_TLS") != nullptr;
}

class client_socket {
 public:
  client_socket() = default;
  /// Wraps the blocking socket `descriptor`, which the caller closes. With `tls`, runs the
  /// handshake. After a failed handshake, is_broken() returns true.
  client_socket(int descriptor, bool tls) : descriptor_(descriptor) {
    if (!tls) return;
    static SSL_CTX* const context = SSL_CTX_new(TLS_client_method());
    std::signal(SIGPIPE, SIG_IGN);
    tls_ = {SSL_new(context), SSL_free};
    SSL_set1_groups_list(tls_.get(), "X25519:P-256");
    SSL_set_mode(tls_.get(), SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_set_read_ahead(tls_.get(), 1);  // One system call per record instead of two.
    SSL_set_fd(tls_.get(), descriptor);
    is_broken_ = retry([&] { return SSL_connect(tls_.get()); }) != 1;
  }

  bool is_broken() const { return is_broken_; }
  /// Behaves like the system call send().
  ssize_t send(const char* bytes, std::size_t size) const {
    if (!tls_) return retry([&] { return ::send(descriptor_, bytes, size, MSG_NOSIGNAL); });
    return retry([&] { return SSL_write(tls_.get(), bytes, static_cast<int>(size)); });
  }
  /// Behaves like the system call recv(). A caller that polls the socket must pass at least 64 KiB,
  /// so that no data stays inside OpenSSL.
  ssize_t receive(char* into, std::size_t size) const {
    if (!tls_) return retry([&] { return ::recv(descriptor_, into, size, 0); });
    std::size_t total = 0;
    do {
      const auto count =
          retry([&] { return SSL_read(tls_.get(), into + total, static_cast<int>(size - total)); });
      if (count <= 0) return total > 0 ? static_cast<ssize_t>(total) : count;
      total += static_cast<std::size_t>(count);
    } while (total < size && SSL_has_pending(tls_.get()) == 1);
    return static_cast<ssize_t>(total);
  }

 private:
  /// Repeats an interrupted call. Even an ignored SIGCHLD interrupts a socket that has a timeout.
  template <class Call>
  ssize_t retry(Call call) const {
    for (;;) {
      if (tls_) ERR_clear_error();
      errno = 0;
      if (const ssize_t outcome = call(); outcome >= 0 || errno != EINTR) return outcome;
    }
  }

  int descriptor_ = -1;
  std::shared_ptr<SSL> tls_;
  bool is_broken_ = false;
};

}  // namespace understudy::test
