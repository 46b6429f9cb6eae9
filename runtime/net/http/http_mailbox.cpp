#include "runtime/net/http/http_mailbox.hpp"

#include <sys/eventfd.h>

namespace understudy {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

http_response http_error(int code, const std::string& text) {
  return {code, "{\"error\":\"" + text + "\"}"};
}

void http_connection::respond(const http_response& response) {
  if (state != phase::reading && state != phase::waiting) return;
  out = serialize_http(response, !reader.is_head());
  body_size = 0;
  state = phase::responding;
  deadline = steady_clock::now() + progress_timeout;
}

owned_socket http_mailbox::make_bell() {
  return owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
}

void http_mailbox::wake() const {
  (void)::eventfd_write(bell_.get(), 1);
}

void http_mailbox::post(std::uint64_t connection, change update) {
  const std::lock_guard lock{mutex_};
  if (closed_) return;
  changes_.emplace_back(connection, std::move(update));
  wake();
}

std::vector<std::pair<std::uint64_t, http_mailbox::change>> http_mailbox::take_changes() {
  eventfd_t rung = 0;
  (void)::eventfd_read(bell_.get(), &rung);
  const std::lock_guard lock{mutex_};
  return std::exchange(changes_, {});
}

void http_mailbox::add_job(std::function<void()> job) {
  const std::lock_guard lock{mutex_};
  if (closed_) return;
  jobs_.push_back(std::move(job));
  filled_.notify_one();
}

void http_mailbox::run_jobs() {
  for (;;) {
    std::unique_lock lock{mutex_};
    filled_.wait(lock, [this] { return closed_ || !jobs_.empty(); });
    if (closed_) return;
    const auto job = std::move(jobs_.front());
    jobs_.pop_front();
    lock.unlock();
    job();
  }
}

void http_mailbox::close() {
  std::unique_lock lock{mutex_};
  closed_ = true;
  filled_.notify_all();
  const auto dropped = std::exchange(jobs_, {});
  lock.unlock();  // replies that end with them post
}

struct http_reply::state {
  state(std::shared_ptr<http_mailbox> m, std::uint64_t id)
      : mailbox(std::move(m)), connection(id) {}
  state(const state&) = delete;
  state& operator=(const state&) = delete;
  ~state() {
    mailbox->post(connection, [](http_connection& c) { c.respond(c.fallback); });
  }

  std::shared_ptr<http_mailbox> mailbox;
  std::uint64_t connection;
};

http_reply http_mailbox::reply_to(std::uint64_t connection) {
  return http_reply{std::make_shared<http_reply::state>(shared_from_this(), connection)};
}

void http_reply::send(http_response response) const {
  state_->mailbox->post(state_->connection, [response = std::move(response)](http_connection& c) {
    c.respond(response);
  });
}

void http_reply::set_fallback(milliseconds timeout, http_response fallback) const {
  const auto until = steady_clock::now() + timeout;
  state_->mailbox->post(state_->connection,
                        [until, fallback = std::move(fallback)](http_connection& c) {
                          if (c.state != http_connection::phase::waiting) return;
                          c.deadline = until;
                          c.fallback = fallback;
                        });
}

void http_reply::run_on_worker(std::function<void()> job) const {
  state_->mailbox->add_job([reply = *this, job = std::move(job)] {
    try {
      job();
    } catch (...) {
      reply.send(http_error(500, "internal error"));
    }
  });
}

}  // namespace understudy
