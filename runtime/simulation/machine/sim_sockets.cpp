// The `sockets` port of a simulated process, and the client's end of its connections. Each event is
// a timer of the process, so it waits while the process is paused or busy, and ends with it.

#include <understudy/simulated_connection.hpp>

#include "runtime/ports/sockets.hpp"
#include "runtime/simulation/machine/process_ports.hpp"
#include "runtime/simulation/world.hpp"

namespace understudy::sim {

/// What both ends of a connection share.
struct pipe : std::enable_shared_from_this<pipe> {
  std::shared_ptr<incarnation> process;  ///< Null if the node was down.
  /// Splits and delays the bytes. Unset if the connection is exact, and so delivers them at once.
  std::optional<random_stream> random;
  byte_stream* node_end = nullptr;  ///< Null before the node accepts, and after it closes.
  std::string sent;                 ///< The bytes from the client that the node has not read yet.
  std::string unread;    ///< The bytes from the node that wait while the client is not reading.
  std::string received;  ///< The bytes that the client has read.
  std::size_t single_bytes = 0;  ///< So many of the next bytes of `sent` arrive one by one.
  bool has_input_ended = false;  ///< The client sends nothing more.
  bool is_closed = false;        ///< One end has closed the connection in both directions.
  bool is_reading = true;        ///< The client takes what the node writes.

  bool is_open() const { return process && process->alive && !is_closed; }
  /// Runs `event` in the node's process, after a short random delay unless the connection is exact.
  void schedule(std::function<void()> event, bool at_once = false) {
    if (!process || !process->alive) return;
    const auto delay =
        random && !at_once ? random->between({}, std::chrono::milliseconds{1}) : duration{};
    process->sim->schedule_timer(*process, delay, process->root, task{std::move(event)});
  }
  /// Tells the node's end that it may write, and whether it has anything to read.
  void notify_node(bool at_once = false) {
    const auto notify = [self = shared_from_this()] {
      if (self->node_end == nullptr) return;
      // Call a copy, because the callback may destroy the stream.
      const auto on_ready = self->node_end->on_ready;
      if (on_ready) on_ready(!self->sent.empty() || self->has_input_ended);
    };
    schedule(notify, at_once);
  }
};

namespace {

/// The node's end of a connection.
class piped_stream final : public byte_stream {
 public:
  explicit piped_stream(std::shared_ptr<pipe> shared) : pipe_(std::move(shared)) {
    pipe_->node_end = this;
    pipe_->notify_node();
  }
  ~piped_stream() override {
    pipe_->node_end = nullptr;
    pipe_->is_closed = true;
  }

  input read(std::size_t bytes_max) override {
    if (pipe_->sent.empty()) return {.has_ended = pipe_->has_input_ended};

    // Return the bytes in pieces, as TCP may.
    if (pipe_->single_bytes > 0) {
      --pipe_->single_bytes;
      bytes_max = 1;
    } else if (auto& random = pipe_->random) {
      // Short pieces split even a short header.
      constexpr std::size_t short_piece_max = 8;
      const auto piece_max = random->bernoulli(0.5) ? short_piece_max : bytes_max;
      bytes_max = random->between(1, piece_max);
    }
    piece_ = pipe_->sent.substr(0, bytes_max);
    pipe_->sent.erase(0, bytes_max);
    pipe_->notify_node(/*at_once=*/pipe_->single_bytes > 0);
    return {piece_};
  }
  std::optional<std::size_t> write(std::string_view bytes) override {
    constexpr std::size_t window_bytes = 4u << 10;
    if (!pipe_->is_open()) return std::nullopt;
    if (pipe_->is_reading) {
      pipe_->received += bytes;
    } else {
      // A client that does not read takes only what fits into its receive window.
      bytes = bytes.substr(0, window_bytes - pipe_->unread.size());
      pipe_->unread += bytes;
    }
    return bytes.size();
  }
  void shut_down() override { pipe_->is_closed = true; }
  void discard_output() override { pipe_->unread.clear(); }

 private:
  std::shared_ptr<pipe> pipe_;
  std::string piece_;
};

/// Keeps the listeners of one process. A client finds a listener by its key, and not by an address.
struct sockets_port final : sockets {
  using acceptor = std::function<void(std::unique_ptr<byte_stream>)>;
  struct listener final : stream_listener {
    void start(acceptor on_accepted) override { *accept = std::move(on_accepted); }
    void stop() override { accept.reset(); }
    std::shared_ptr<acceptor> accept = std::make_shared<acceptor>();
  };

  explicit sockets_port(const std::shared_ptr<incarnation>& of) : process(of) {}
  result<std::unique_ptr<stream_listener>> listen(const endpoint&, const options& of) override {
    auto opened = std::make_unique<listener>();
    acceptors[of.protocol] = opened->accept;
    return std::unique_ptr<stream_listener>{std::move(opened)};
  }

  std::weak_ptr<incarnation> process;
  std::map<std::string, std::weak_ptr<acceptor>> acceptors;  ///< By key in `[[node]]`.
};

}  // namespace

std::shared_ptr<sockets> make_sockets_port(const std::shared_ptr<incarnation>& process) {
  return std::make_shared<sockets_port>(process);
}

}  // namespace understudy::sim

namespace understudy {

simulated_connection::simulated_connection(sim::node& host, const std::string& key, bool is_exact,
                                           const std::string& address)
    : pipe_(std::make_shared<sim::pipe>()) {
  if (!host.running()) return;  // The connection is never open.
  const auto& ports = host.context()->ports;
  auto& port = static_cast<sim::sockets_port&>(*ports.sockets);
  pipe_->process = port.process.lock();
  if (!is_exact) pipe_->random.emplace(ports.random->next());

  // The node accepts the connection in an event of its own. If nothing listens, the stream is
  // destroyed, which closes the connection.
  pipe_->schedule([shared = pipe_, listening = port.acceptors[key], address] {
    auto stream = std::make_unique<sim::piped_stream>(shared);
    stream->peer = to_string(endpoint{address, 50'000});
    if (const auto accept = listening.lock()) (*accept)(std::move(stream));
  });
}

void simulated_connection::send(std::string_view bytes) const {
  // A parser may be wrong only if a read ends at one particular byte, which pieces of random size
  // would rarely hit. Often, the first bytes therefore arrive one by one.
  constexpr std::size_t single_byte_run = 256;
  if (pipe_->random && pipe_->sent.empty())
    pipe_->single_bytes = pipe_->random->bernoulli(0.6) ? single_byte_run : 0;
  if (is_open() && !pipe_->has_input_ended) pipe_->sent += bytes;
  pipe_->notify_node();
}

const std::string& simulated_connection::received() const {
  return pipe_->received;
}

bool simulated_connection::is_open() const {
  return pipe_->is_open();
}

void simulated_connection::set_reading(bool is_reading) const {
  pipe_->is_reading = is_reading;
  if (is_reading) pipe_->received += std::exchange(pipe_->unread, {});
  pipe_->notify_node();
}

void simulated_connection::close(bool still_reads) const {
  pipe_->has_input_ended = true;
  if (!still_reads) pipe_->is_closed = true;
  pipe_->notify_node();
}

}  // namespace understudy
