#pragma once
/// Collects the commands of many clients into batches for the kv service, and maps each outcome
/// back to its command.
///
/// The batcher owns the service client, the batch that is being filled, and the table of batches in
/// flight. The batch that is being filled holds views into the clients' input buffers, so the
/// caller must flush() before a client releases its input.

#include "apps/kv/frontend/client_table.hpp"

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

namespace kv {

/// Identifies the command to which a request belongs.
struct request_origin {
  client_id client;
  std::uint32_t slot;    ///< The position of the command's reply in the client's reply queue.
  bool is_scan = false;  ///< True for one of the SCAN requests that implement KEYS or RANDOMKEY.
  /// True for the request Keyspace of an INFO. `slot` is then redis_client::info_serial.
  bool is_keyspace = false;
};

/// Returns the Redis error for an outcome that is rejected or unknown. A read-only command is
/// always safe to retry, so its error is never UNKNOWN.
std::string error_reply_for(const understudy::outcome& outcome, bool read_only);

class request_batcher {
 public:
  /// The batch size in bytes at which the caller should call flush(). The replies of a batch arrive
  /// together, so the limit keeps small commands from waiting for large values or long pipelines of
  /// other clients.
  static constexpr std::size_t batch_bytes_target = 64u << 10;

  /// Creates a batcher. `on_outcome` must be the same callback that the service client uses for
  /// request outcomes, and must call resolve(). If resolve() postpones an outcome during flush(),
  /// the batcher calls `on_outcome` with that outcome again.
  request_batcher(std::uint32_t partitions, bool leaderless,
                  understudy::partitioned_client::outcome_callback on_outcome)
      : partitions_(partitions), leaderless_(leaderless), on_outcome_(std::move(on_outcome)) {}

  /// Sets the client of the kv service, which all other member functions require. Null releases the
  /// client.
  void set_service(std::shared_ptr<understudy::partitioned_client> service) {
    service_ = std::move(service);
  }

  /// Adds a command to the batch that is being filled. Submits that batch first if the command
  /// needs different submit options. `executed` is the transaction if the command is EXEC, and
  /// otherwise null. The metrics count the command under `series`.
  /// @returns false, and adds nothing, if the command's keys belong to different partitions.
  [[nodiscard]] bool add(request_origin origin, connection& source,
                         std::span<const std::string_view> arguments, const transaction* executed,
                         understudy::request_series series);

  /// Submits the commands that have been added since the last flush, if there are any.
  void flush();

  /// Marks a request as finished and returns the client command to which the request belongs.
  /// Returns nullopt if the request is not known. Also returns nullopt for a rejection that arrives
  /// during flush(); such a rejection is delivered again at the end of flush().
  std::optional<request_origin> resolve(understudy::request_sequence sequence,
                                        const understudy::outcome& outcome);

  /// Withdraws the commands of a disconnected client that wait for their turn at a busy node.
  void cancel(client_id client) const { service_->cancel(client); }

  bool batch_full() const { return open_.words > batch_bytes_target / sizeof(capnp::word); }
  /// Returns the number of commands that have been added but not yet submitted.
  std::size_t unsubmitted() const { return open_.origins.size(); }
  /// Returns the number of submitted requests that have no outcome yet.
  std::size_t in_flight() const { return service_->pending_count(); }
  /// Returns the approximate size of the submitted batches that still lack an outcome.
  std::size_t bytes_in_flight() const { return bytes_in_flight_; }

 private:
  struct open_batch {
    std::vector<request_origin> origins;
    std::vector<understudy::request_series> series;
    std::vector<understudy::request_source> flows;
    std::vector<std::string_view> arguments;  ///< The arguments of all commands, concatenated.
    std::vector<std::size_t> argument_ends;   ///< One offset into `arguments` per command.
    /// The destination of each command. Empty if the service has only one partition.
    std::vector<understudy::request_route> routes;
    /// The transaction of each EXEC command, by position in the batch.
    std::unordered_map<std::size_t, const transaction*> transactions;
    std::size_t words = 0;  ///< An estimate of the batch's encoded size, in Cap'n Proto words.
    bool has_reads = false;
    bool has_writes = false;
    /// The number of commands from the start of the batch up to and including the last write that
    /// comes after a read. A write counts only if an earlier command of the same client is in the
    /// client's reply queue. 0 if there is no such write.
    std::size_t read_write_prefix = 0;
    understudy::submit_options options;

    std::span<const std::string_view> arguments_of(std::size_t position) const;
    /// Removes all commands from the batch, but keeps the allocated memory and the submit options.
    void clear();
  };
  struct submitted_batch {
    understudy::request_sequence first;
    std::vector<request_origin> origins;
    std::size_t unresolved;
    std::size_t bytes;
  };

  void adopt_options(const session& client, bool read_only);
  void fill_request(std::size_t position, understudy::message::Request::Builder request) const;
  std::vector<bool> find_overwritten() const;

  std::uint32_t partitions_;
  bool leaderless_;  ///< See redis_options::replication.
  understudy::partitioned_client::outcome_callback on_outcome_;
  std::shared_ptr<understudy::partitioned_client> service_;
  open_batch open_;
  /// The batches in flight, sorted by the sequence number of their first request.
  std::deque<submitted_batch> submitted_;
  std::size_t bytes_in_flight_ = 0;
  bool submitting_ = false;
  std::vector<std::pair<understudy::request_sequence, understudy::outcome>> postponed_;
};

}  // namespace kv
