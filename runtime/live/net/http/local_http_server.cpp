// The path of a request:
// 1. On the program's thread, submit() checks the origin and gets a *ticket* from the
//    local_request_account. A ticket holds the request's share of the limits until it is destroyed.
// 2. On the loop's thread, an entry is created, whose exchange_driver calls the handler.
// 3. Whenever the handler or the program changes something, or a timer expires, loop::update()
//    advances the driver, which passes the response to the program's local_exchange.

#include "runtime/live/net/http/local_http_server.hpp"

#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/net/http/http_connection_table.hpp"
#include "runtime/live/net/http/http_exchange.hpp"
#include "runtime/live/net/http/origin_check.hpp"
#include "runtime/live/net/memory_trim.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <sys/eventfd.h>

namespace understudy {

namespace {

/// The memory of one request with a small body. The head of a request may have this size.
constexpr std::size_t local_request_bytes = 16u << 10;

/// Returns the limit of one of the three kinds of buffers: bodies, responses and events. The kinds
/// share one memory_use, and none may take all of it.
std::size_t local_buffer_limit(const memory_claim& buffer) {
  return std::max(std::min(buffer.limit(), buffer.bound() / 3), buffer.account().guaranteed());
}

/// Counts the requests of a local_http_server, with their bodies and responses. Thread-safe.
class local_request_account : public std::enable_shared_from_this<local_request_account> {
 public:
  /// The share of one request, until the last copy is destroyed.
  using ticket = std::shared_ptr<const void>;

  explicit local_request_account(const node_context* node)
      : requests_(node, memory_use::connections),
        bodies_(node, memory_use::frontend_buffers),
        responses_(node, memory_use::frontend_buffers) {}

  /// Counts a request of `holder` that waits for its response. A small body always has room, and
  /// so has one body of any size.
  result<ticket> admit(const share_holder& holder, std::size_t body_bytes) {
    const std::lock_guard lock{mutex_};

    // The memory of a request already includes a small body.
    if (body_bytes <= local_request_bytes) body_bytes = 0;
    const bool competes_for_room = body_bytes > 0 && bodies_.bytes() > 0;
    if (competes_for_room && bodies_.bytes() + body_bytes > local_buffer_limit(bodies_))
      return at_limit(bodies_, "request bodies");

    // Backpressure: a program that takes no responses gets no further ones.
    if (responses_.bytes() > local_buffer_limit(responses_))
      return at_limit(responses_, "responses that the program has not taken");
    return take_slot(waiting_, holder, body_bytes);
  }
  /// Counts a stream or a long poll of `holder`.
  result<ticket> admit_long_lived(const share_holder& holder) {
    const std::lock_guard lock{mutex_};
    return take_slot(long_lived_, holder, 0);
  }
  /// Counts a response, and keeps the ticket of its `request`. One response of any size fits,
  /// because the handler has already allocated the memory.
  ticket hold_response(ticket request, std::size_t bytes) {
    const std::lock_guard lock{mutex_};
    bytes = std::min(bytes, local_buffer_limit(responses_) / 4 * 3);
    responses_.add(bytes);

    // The ticket owns nothing. Its deleter returns the bytes, and then drops `request`.
    return {this, [self = shared_from_this(), request, bytes](const void*) {
              const std::lock_guard releasing{self->mutex_};
              self->responses_.remove(bytes);
            }};
  }

 private:
  static failure at_limit(const memory_claim& buffer, const std::string& content) {
    return {errc::overloaded, "this node has reached its limit of " +
                                  mebibytes_text(local_buffer_limit(buffer)) + " for " + content +
                                  "; retry later, or raise memory_max"};
  }

  result<ticket> take_slot(user_shares& slots, const share_holder& holder, std::size_t body_bytes) {
    // No slot is reserved, because operators use the node's port. Neither do other users come here,
    // so each end user counts like a user.
    auto slot = slots.acquire({holder.name()}, user_role::operate,
                              user_connections_max(requests_.account(), local_request_bytes));
    if (!slot) return slot.error();
    requests_.add(local_request_bytes);
    bodies_.add(body_bytes);

    // The ticket owns nothing. Its deleter returns the slot and the bytes.
    return ticket{this, [self = shared_from_this(), taken = std::move(*slot),
                         body_bytes](const void*) mutable {
                    const std::lock_guard releasing{self->mutex_};
                    taken.reset();
                    self->requests_.remove(local_request_bytes);
                    self->bodies_.remove(body_bytes);
                  }};
  }

  std::mutex mutex_;
  memory_claim requests_;
  memory_claim bodies_;
  memory_claim responses_;
  const std::size_t capacity_ = requests_.bound() / local_request_bytes / 2;
  user_shares waiting_{capacity_, "pending requests"};
  user_shares long_lived_{capacity_, "watches and waits for late replies"};
};

}  // namespace

http_response not_serving_response() {
  return http_failure(503, "rejected", "stopping", "the node is not serving");
}

struct local_http_server::loop {
  /// The transport of one request's exchange_driver.
  struct entry final : exchange_transport {
    /// `admitted` counts the waiting request. The handler's http_reply shares it, because after a
    /// cancellation, the body may still wait for the worker, and must still count.
    entry(loop& server, std::shared_ptr<local_exchange> caller, share_holder own_holder,
          std::shared_ptr<local_request_account::ticket> admitted)
        : account(*server.account),
          client(std::move(caller)),
          ticket(std::move(admitted)),
          holder(std::move(own_holder)),
          output{[this] { client->cancel(); }, holder.name()},
          driver(*this, server.outputs, output, ticket) {}

    void wake() override { client->wake_server(); }
    std::optional<http_response> admit_long_lived() override {
      if (long_lived_ticket) return std::nullopt;
      auto admitted = account.admit_long_lived(holder);
      if (!admitted) return overloaded_response(admitted.error().text);
      // The request leaves its place among the waiting requests to another one.
      long_lived_ticket = std::move(*admitted);
      ticket->reset();
      return std::nullopt;
    }
    void send_response(http_response response) override {
      if (response.shared_body) response.body = *response.shared_body;
      auto held = account.hold_response(*ticket, response.body.size());
      client->respond(std::move(response), /*is_stream=*/false, std::move(held));
    }
    bool start_stream(http_response head) override {
      client->respond(std::move(head), /*is_stream=*/true);
      return !client->is_cancelled();
    }
    void send_chunks(std::string chunks, http_exchange::phase state) override {
      client->write(std::move(chunks), /*is_last=*/state != http_exchange::phase::streaming);
    }
    std::size_t unsent_bytes() const override { return client->unread_bytes(); }

    local_request_account& account;
    const std::shared_ptr<local_exchange> client;
    const std::shared_ptr<local_request_account::ticket> ticket;
    local_request_account::ticket long_lived_ticket;  ///< Replaces `ticket`.
    const share_holder holder;
    buffer_account::holder output;
    exchange_driver driver;
  };

  time_point now() const { return node->ports.clock->now(); }

  void run() {
    for (;;) {
      // Run the posted work items, and then advance the requests whose timer has expired.
      mailbox->run_posted();
      while (!due.empty() && due.begin()->first <= now()) update(due.begin()->second);

      // After stop(), go on only while requests remain, and at most until `ends_at`.
      if (ends_at && (entries.empty() || now() >= *ends_at)) break;

      mailbox->trim_threads_if_due(node.get());
      const auto next_timer_at = due.empty() ? time_point::max() : due.begin()->first;
      sleep_until(std::min(ends_at.value_or(now() + memory_trim_interval), next_timer_at));
    }

    // Every remaining request gets a response, so that no caller waits forever.
    while (!entries.empty()) update(entries.begin()->first, /*is_last=*/true);
    mailbox->close();
  }

  /// Waits for `time`, or for a work item.
  void sleep_until(time_point time) const {
    if (mailbox->has_posted_items()) return;
    const int wakeup = mailbox->wakeup_descriptor();
    (void)is_readable_within(clamp_to_ms(time - now()), wakeup);

    // Reset the descriptor, or the next wait would return at once.
    eventfd_t ignored = 0;
    (void)::eventfd_read(wakeup, &ignored);
  }

  /// Advances the driver of the request `id`, unless the request has ended.
  void update(std::uint64_t id, bool is_last = false) {
    const auto found = entries.find(id);
    if (found == entries.end()) return;
    auto& driver = found->second.driver;

    // Advancing may change the driver's timer, so remove the timer first.
    due.erase({driver.due_at(), id});
    driver.advance(now());

    // A stream would never end by itself, so a stopping server does not wait for it.
    const bool must_end_stream = ends_at && driver.is_streaming();
    if (is_last || found->second.client->is_cancelled() || must_end_stream)
      driver.cut_short(not_serving_response());

    if (driver.has_ended())
      entries.erase(found);
    else
      due.emplace(driver.due_at(), id);
  }

  const http_server::handler on_request;
  const node_ptr node;
  const std::shared_ptr<http_mailbox> mailbox = std::make_shared<http_mailbox>();
  const std::shared_ptr<local_request_account> account =
      std::make_shared<local_request_account>(node.get());
  std::atomic<std::uint64_t> last_id{0};
  std::mutex mutex = {};  ///< Guards `is_stopping`.
  bool is_stopping = false;
  std::once_flag is_joined = {};

  // Only the loop's thread accesses these members.
  buffer_account outputs{node.get(), memory_use::frontend_buffers, local_buffer_limit,
                         "the unread events of serve()"};
  std::map<std::uint64_t, entry> entries = {};
  std::set<std::pair<time_point, std::uint64_t>> due = {};  ///< By exchange_driver::due_at().
  std::optional<time_point> ends_at = {};

  std::thread worker = start_thread_without_signals([this] { mailbox->run_worker(); });
  std::thread thread = start_thread_without_signals([this] { run(); });
};

local_http_server::local_http_server(http_server::handler on_request, node_ptr node)
    : loop_(new loop{std::move(on_request), std::move(node)}) {}

local_http_server::~local_http_server() {
  drain();
  loop_->worker.join();
}

void local_http_server::submit(http_request request, std::shared_ptr<local_exchange> client) {
  auto* server = loop_.get();
  const auto id = ++server->last_id;
  auto origin = check_origin(request, server->node.get(), /*uses_tls=*/false);

  // Only a running loop runs the work items of the mailbox, so the exchange may outlive the loop.
  const auto update = [server, id] { server->update(id); };
  client->connect(std::bind_front(&http_mailbox::post, server->mailbox, update),
                  std::move(origin.cors));
  if (origin.response) {
    client->respond(std::move(*origin.response));
    return;
  }

  // Admit the request on the caller's thread, so that the mailbox stays bounded.
  const auto holder = share_holder_of(request);
  auto admitted = server->account->admit(holder, request.body.size());
  if (!admitted) {
    client->respond(overloaded_response(admitted.error().text));
    return;
  }

  // The loop's thread creates the entry, and calls the handler unless the program has cancelled.
  auto start = [server, id, client, holder, request = std::move(request),
                ticket = std::make_shared<local_request_account::ticket>(
                    std::move(*admitted))]() mutable {
    const auto added = server->entries.try_emplace(id, *server, client, holder, std::move(ticket));
    auto& driver = added.first->second.driver;
    if (!client->is_cancelled())
      driver.start(server->on_request, std::move(request), server->mailbox);
    server->update(id);
  };

  // Post under the lock, so that the work item cannot follow the item of stop(), and be dropped.
  std::unique_lock lock{server->mutex};
  if (!server->is_stopping) {
    server->mailbox->post(std::move(start));
    return;
  }
  lock.unlock();
  client->respond(not_serving_response());
}

void local_http_server::drain() {
  stop();
  std::call_once(loop_->is_joined, [this] { loop_->thread.join(); });
}

void local_http_server::stop() {
  const std::lock_guard lock{loop_->mutex};
  if (std::exchange(loop_->is_stopping, true)) return;
  // The work item follows those of all admitted requests.
  loop_->mailbox->post([server = loop_.get()] {
    server->ends_at = server->now() + std::chrono::seconds{1};
    for (auto& each : server->entries) each.second.wake();
  });
}

}  // namespace understudy
