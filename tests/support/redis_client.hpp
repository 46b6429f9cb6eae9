#pragma once
/// A blocking Redis client for tests. Wraps hiredis and returns replies by value.

#include "tests/support/client_socket.hpp"

#include <hiredis/hiredis.h>

#include <csignal>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <utility>
#include <vector>

namespace understudy::test {

class redis_client {
 public:
  redis_client() = default;
  redis_client(std::uint16_t port, int wait_timeout_ms, bool tls = tls_from_environment())
      : tls_(tls) {
    connect(port, wait_timeout_ms);
  }

  bool connect(std::uint16_t port, int wait_timeout_ms) {
    return connect("127.0.0.1", port, wait_timeout_ms);
  }
  bool connect(const char* host, std::uint16_t port, int wait_timeout_ms) {
    // hiredis raises SIGPIPE if the server closes the connection between two commands.
    std::signal(SIGPIPE, SIG_IGN);
    queued_.clear();
    timeval t{wait_timeout_ms / 1000, (wait_timeout_ms % 1000) * 1000};
    context_.reset(::redisConnectWithTimeout(host, port, t));
    if (!connected()) return false;
    ::redisSetTimeout(context_.get(), t);
    stream_ = {context_->fd, tls_};
    if (stream_.is_broken()) context_.reset();
    return connected();
  }
  bool connected() const { return context_ && context_->err == 0; }

  struct response {
    /// `nothing` means that no reply arrived.
    enum class kind { ok, error, nothing } status = kind::nothing;
    std::string text;
  };

  response run(const std::vector<std::string>& command) {
    send(command);
    return receive();
  }

  /// Queues a command without waiting for the reply. Use with receive() to pipeline commands.
  void send(const std::vector<std::string>& command) {
    if (!connected()) return;
    std::vector<const char*> parts;
    std::vector<std::size_t> sizes;
    for (const auto& part : command) {
      parts.push_back(part.data());
      sizes.push_back(part.size());
    }
    char* encoded = nullptr;
    const auto size = ::redisFormatCommandArgv(&encoded, static_cast<int>(parts.size()),
                                               parts.data(), sizes.data());
    if (size > 0) queued_.append(encoded, static_cast<std::size_t>(size));
    ::redisFreeCommand(encoded);
  }
  response receive() {
    if (!connected()) return {};
    void* got = nullptr;
    while (connected() && ::redisGetReplyFromReader(context_.get(), &got) == REDIS_OK &&
           got == nullptr)
      exchange_bytes();
    std::unique_ptr<redisReply, void (*)(void*)> reply{static_cast<redisReply*>(got),
                                                       ::freeReplyObject};
    if (!reply) return {};
    std::string text = reply->type == REDIS_REPLY_INTEGER ? std::to_string(reply->integer)
                       : reply->str != nullptr            ? std::string{reply->str, reply->len}
                                                          : std::string{};
    return {reply->type == REDIS_REPLY_ERROR ? response::kind::error : response::kind::ok,
            std::move(text)};
  }

 private:
  /// Sends the queued commands, and passes the next received bytes to the parser of hiredis.
  void exchange_bytes() {
    const auto commands = std::exchange(queued_, {});
    for (std::string_view rest = commands; connected() && !rest.empty();) {
      const auto sent = stream_.send(rest.data(), rest.size());
      if (sent <= 0) return context_.reset();
      rest.remove_prefix(static_cast<std::size_t>(sent));
    }
    char part[16384];
    const auto size = connected() ? stream_.receive(part, sizeof part) : 0;
    if (size <= 0) return context_.reset();
    ::redisReaderFeed(context_->reader, part, static_cast<std::size_t>(size));
  }

  struct free_context {
    void operator()(redisContext* c) const { ::redisFree(c); }
  };
  std::unique_ptr<redisContext, free_context> context_;
  bool tls_ = tls_from_environment();
  client_socket stream_;
  std::string queued_;
};

}  // namespace understudy::test
