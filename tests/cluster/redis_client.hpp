#pragma once
/// hiredis with values instead of pointers, for tests.

#include <hiredis/hiredis.h>

#include <csignal>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <sys/socket.h>
#include <vector>

namespace understudy::test {

class redis_client {
 public:
  redis_client() = default;
  redis_client(std::uint16_t port, int wait_timeout_ms) { connect(port, wait_timeout_ms); }

  bool connect(std::uint16_t port, int wait_timeout_ms) {
    return connect("127.0.0.1", port, wait_timeout_ms);
  }
  bool connect(const char* host, std::uint16_t port, int wait_timeout_ms) {
    // As every program with hiredis has to: a connection may end between two commands.
    std::signal(SIGPIPE, SIG_IGN);
    timeval t{wait_timeout_ms / 1000, (wait_timeout_ms % 1000) * 1000};
    context_.reset(::redisConnectWithTimeout(host, port, t));
    if (!connected()) return false;
    ::redisSetTimeout(context_.get(), t);
    return true;
  }
  bool connected() const { return context_ && context_->err == 0; }

  struct answer {
    enum class kind { ok, error, nothing } what = kind::nothing;  ///< nothing: no answer came
    std::string text;
  };

  answer run(const std::vector<std::string>& command) {
    send(command);
    return receive();
  }

  /// The first half of run(): several commands may be sent before their answers are received.
  void send(const std::vector<std::string>& command) {
    if (!connected()) return;
    std::vector<const char*> parts;
    std::vector<std::size_t> sizes;
    for (const auto& part : command) {
      parts.push_back(part.data());
      sizes.push_back(part.size());
    }
    (void)::redisAppendCommandArgv(context_.get(), static_cast<int>(parts.size()), parts.data(),
                                   sizes.data());
  }
  /// The same at once, of a command as it goes over the wire: a large one is not made anew each
  /// time.
  void send_encoded(std::string_view bytes) {
    while (connected() && !bytes.empty()) {
      const auto sent = ::send(context_->fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent <= 0) return context_.reset();
      bytes.remove_prefix(static_cast<std::size_t>(sent));
    }
  }
  answer receive() {
    if (!connected()) return {};
    void* got = nullptr;
    if (::redisGetReply(context_.get(), &got) != REDIS_OK) return {};
    std::unique_ptr<redisReply, void (*)(void*)> reply{static_cast<redisReply*>(got),
                                                       ::freeReplyObject};
    if (!reply) return {};
    std::string text = reply->type == REDIS_REPLY_INTEGER ? std::to_string(reply->integer)
                       : reply->str != nullptr            ? std::string{reply->str, reply->len}
                                                          : std::string{};
    return {reply->type == REDIS_REPLY_ERROR ? answer::kind::error : answer::kind::ok,
            std::move(text)};
  }

 private:
  struct free_context {
    void operator()(redisContext* c) const { ::redisFree(c); }
  };
  std::unique_ptr<redisContext, free_context> context_;
};

}  // namespace understudy::test
