// The edge's sockets: accepting, reading, writing, holding back and closing.
#include "actors/client/opening.hpp"
#include "apps/kv/edge/redis_broker.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <sys/socket.h>

namespace kv {

namespace {

using caf::io::receive_policy;

constexpr std::size_t read_bytes_small = 512;  // what an idle connection holds
constexpr std::size_t read_bytes_large = 64u << 10;
// What may wait behind a connection's own commands before its socket has to.
constexpr std::size_t input_pause_bytes = 256u << 10;
constexpr std::size_t kept_output_bytes = 64u << 10;
constexpr std::chrono::milliseconds held_check_every{2};
constexpr std::chrono::milliseconds disk_patience{1000};  // from the start of the edge
constexpr std::uint32_t patience_ticks = 10;
constexpr char does_not_read[] = "it does not read its replies";
constexpr char sends_too_much[] = "it sends more and more commands and does not read its replies";
constexpr char too_many_clients[] = "-ERR max number of clients reached\r\n";

}  // namespace

std::optional<std::size_t> send_some(int socket, std::string_view bytes) {
  for (;;) {
    const auto sent = ::send(socket, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent >= 0) return static_cast<std::size_t>(sent);
    if (errno == EAGAIN || errno == EWOULDBLOCK) return 0;
    if (errno != EINTR) return std::nullopt;
  }
}

void redis_broker::accept(const caf::io::new_connection_msg& m) {
  const auto socket = static_cast<int>(m.handle.id());
  if (draining_ || facts_.clients >= options_.clients_max) {
    if (!draining_) (void)send_some(socket, too_many_clients);
    if (!draining_ && !told_full_) {
      told_full_ = true;
      node_->ports.log->write(us::severity::warning, "redis_clients_max",
                              {{"clients", facts_.clients}});
    }
    broker::close(m.handle);
    return;
  }
  session who;
  who.id = ++serials_;
  who.peer = us::peer_text(socket);
  who.reads = facts_.reads;
  who.since = node_->ports.clock->now();
  auto c = std::make_unique<client>(std::move(who));
  c->handle = m.handle;
  c->reads_since = turns();
  c->serial = serials_;
  c->read_bytes = read_bytes_small;
  configure_read(m.handle, receive_policy::at_most(read_bytes_small));
  if (clients_.size() <= static_cast<std::size_t>(socket))
    clients_.resize(static_cast<std::size_t>(socket) + 64);
  clients_[static_cast<std::size_t>(socket)] = std::move(c);
  ++facts_.clients;
  ++facts_.connections_total;
  clients_gauge_.set(static_cast<double>(facts_.clients));
}

void redis_broker::data(const caf::io::new_data_msg& m) {
  auto* c = find(m.handle);
  if (c == nullptr) return;
  c->active = true;
  c->talk.receive(m.buf);
  count_input(*c);
  if (m.buf.size() == c->read_bytes && c->read_bytes < read_bytes_large) {
    c->read_bytes = std::min(c->read_bytes * 4, read_bytes_large);
    configure_read(m.handle, receive_policy::at_most(c->read_bytes));
  }
  queue(*c);
  // Not queued: its commands are under way. What comes meanwhile must stay bounded.
  if (!c->queued && !may_read(*c) && !c->held) {
    client_ref who{static_cast<int>(c->handle.id()), c->serial};
    send(this, us::task{[this, who] {
           if (auto* still = find(who); still != nullptr && !may_read(*still)) hold_back(*still);
         }});
  }
}

void redis_broker::write_changed() {
  // Writing queues nothing here; closing may end the actor.
  auto now_changed = std::move(changed_);
  changed_.clear();
  for (const auto& who : now_changed) {
    auto* c = find(who);
    if (c == nullptr) continue;
    c->changed = false;
    write(*c);
    if (auto* still = find(who)) reply_on_later(*still);
  }
  if (changed_.empty()) {
    now_changed.clear();
    changed_ = std::move(now_changed);
  }
}

// All output, straight to the socket if nothing waits before it. False: the socket is broken.
bool redis_broker::send_now(client& c) {
  auto& out = c.talk.output();
  std::size_t sent = 0;
  if (c.buffered == 0) {
    const auto taken = send_some(static_cast<int>(c.handle.id()), out);
    if (!taken) return false;
    sent = *taken;
  }
  if (sent < out.size()) {
    const auto rest = std::string_view{out}.substr(sent);
    if (c.buffered == 0) {
      ack_writes(c.handle, true);
      if (auto scribe = by_id(c.handle)) c.writer = caf::io::scribe_ptr{&*scribe};
      c.took = true;  // it has a whole tick to take some
    }
    broker::write(c.handle, rest.size(), rest.data());
    flush(c.handle);
    c.buffered += rest.size();
  }
  out.clear();
  if (out.capacity() > kept_output_bytes) out.shrink_to_fit();
  return true;
}

void redis_broker::write(client& c) {
  if (c.leaving) return write_leaving(c);
  if (!c.talk.output().empty()) {
    if (!send_now(c)) return cut_off(c, "its connection is broken");
    if (c.buffered > 4 * options_.output_bytes_max) return cut_off(c, does_not_read);
  }
  if (!c.talk.closing() || c.talk.busy()) return queue(c);
  if (c.buffered == 0) end(c);
}

void redis_broker::transferred(const caf::io::data_transferred_msg& m) {
  auto* c = find(m.handle);
  if (c == nullptr) return;
  const auto before = c->buffered;
  c->took = true;
  c->buffered = static_cast<std::size_t>(m.remaining);
  c->active = true;
  if (c->buffered == 0) {
    ack_writes(m.handle, false);
    c->writer.reset();
    if (c->talk.closing() && !c->talk.busy()) return end(*c);
  }
  if (before > connection::output_pause_bytes && c->buffered <= connection::output_pause_bytes) {
    queue(*c);
    reply_on_later(*c);
  }
}

// A restarted node answers nothing about keys before its replicas have read their disks. Most do so
// at once; what takes longer the clients are told as by Redis, so that their libraries ask again.
bool redis_broker::waits_for_disk() {
  const auto opens = [this] {
    return us::is_opening(*node_, us::seat_key("kv", {opened_, partitions_}));
  };
  while (opened_ < partitions_ && !opens()) ++opened_;
  const bool loads = opened_ < partitions_;
  waits_for_disk_ = loads && facts_.now() - facts_.since < disk_patience;
  facts_.loading = loads && !waits_for_disk_;
  return waits_for_disk_;
}

// Many clients write all that they have to ask before they read a reply. While such a one waits for
// us to read, and we would wait for it, neither would ever go on.
bool redis_broker::may_read(const client& c) const {
  if (c.talk.closing()) return true;  // what comes is dropped
  if (waits_for_disk_) return false;
  const auto open_max = c.held ? options_.open_max / 2 : options_.open_max;
  if (service_->open() > open_max) return false;
  if (c.buffered > connection::output_pause_bytes) return input_bytes_ <= options_.input_bytes_max;
  return !(c.talk.busy() && c.talk.input_bytes() > input_pause_bytes);
}

void redis_broker::count_input(client& c) {
  input_bytes_ -= c.counted;
  c.counted = c.talk.input_bytes();
  input_bytes_ += c.counted;
}

// Until check_held() finds that it may go on.
void redis_broker::hold_back(client& c) {
  if (c.held || c.talk.closing()) return;
  c.held = true;
  held_.push_back({static_cast<int>(c.handle.id()), c.serial});
  stop_reading(c);
  if (check_comes_) return;
  check_comes_ = true;
  after(held_check_every, [this] { check_held(); });
}

void redis_broker::stop_reading(client& c) {
  if (c.halted || c.leaving || !reading_began(c.reads_since)) return;
  c.halted = true;
  c.halted_at = turns();
  halt(c.handle);
}

void redis_broker::check_held() {
  check_comes_ = false;
  std::erase_if(held_, [this](const client_ref& who) {
    auto* c = find(who);
    if (c == nullptr) return true;
    queue(*c);
    if (!may_read(*c)) {
      stop_reading(*c);
      return false;
    }
    if (c->halted && c->halted_at == turns()) return false;
    c->held = false;
    if (std::exchange(c->halted, false) && !c->leaving) {
      c->reads_since = turns();
      trigger(c->handle);
    }
    return true;
  });
  if (held_.empty() || check_comes_) return;
  check_comes_ = true;
  after(held_check_every, [this] { check_held(); });
}

void redis_broker::tick() {
  for (std::size_t i = 0; i < clients_.size(); ++i)
    if (clients_[i]) tick_client(*clients_[i]);
  tick_leaving();
  after(std::chrono::seconds{1}, [this] { tick(); });
}

// An idle client gives its memory back; one that is to be closed but does not read is cut off.
void redis_broker::tick_client(client& c) {
  if (c.ended) return tick_ended(c);
  const bool took = std::exchange(c.took, false) || c.buffered == 0;
  c.idle_ticks = took ? 0 : c.idle_ticks + 1;
  if (c.talk.closing() && c.idle_ticks > patience_ticks)
    return cut_off(c, "it was to be closed and does not read its replies");
  const auto waits = c.buffered + (c.walk ? c.walk->bytes() : 0);
  if (!took && waits > options_.output_bytes_max) return cut_off(c, does_not_read);
  if (c.idle_ticks > patience_ticks && c.counted > input_pause_bytes &&
      input_bytes_ > options_.input_bytes_max)
    return cut_off(c, sends_too_much);
  if (!std::exchange(c.active, false) && !c.talk.busy() && !c.queued) {
    c.talk.shrink();
    if (c.read_bytes <= read_bytes_small) return;
    c.read_bytes = read_bytes_small;
    configure_read(c.handle, receive_policy::at_most(read_bytes_small));
    if (auto scribe = by_id(c.handle)) {
      scribe->rd_buf().resize(read_bytes_small);
      scribe->rd_buf().shrink_to_fit();
    }
  }
}

}  // namespace kv
