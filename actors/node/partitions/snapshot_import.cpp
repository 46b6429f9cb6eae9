#include "actors/node/partitions/snapshot_import.hpp"

#include "actors/client/service_client.hpp"
#include "actors/replica/snapshots/snapshot_export.hpp"
#include "messages/text.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <caf/actor_system.hpp>

#include <deque>
#include <optional>
#include <utility>

#include "messages/snapshot.capnp.h"

namespace understudy {

namespace {

/// The size limit of a request. A larger record gets a request of its own.
constexpr std::size_t import_request_bytes = 256u << 10;

/// Reads an exported snapshot, one block at a time. Used by one job at a time.
struct exported_file {
  struct record {
    std::string key;
    std::optional<std::string> value;
  };

  exported_file(std::shared_ptr<disk> files, const std::string& path)
      : storage(std::move(files)),
        reader(*storage, path,
               {[this](std::span<const state_change> changes) {
                  for (const auto& each : changes) {
                    auto& added = records.emplace_back(record{std::string{each.key}, {}});
                    if (each.kind == change_kind::put) added.value = each.value;
                  }
                },
                [this](snapshot_block_kind kind, std::string_view payload) {
                  if (kind == snapshot_block_kind::exported) label = payload;
                  return true;
                }}) {}

  /// Replaces `records` with those of the next block. Returns false at the end or after an error.
  bool read_block() {
    records.clear();
    outcome = reader.read_block();
    return !outcome;
  }

  /// Calls read_block(), and sets `foreign_key` if `partition` of `owner` does not own a record.
  bool verify_block(const service& owner, const partition_id& partition) {
    const bool has_more = read_block();
    for (const auto& each : records)
      if (!foreign_key && owner.owning_partition(each.key, partition.count) != partition.index)
        foreign_key = each.key;
    return has_more;
  }

  std::shared_ptr<disk> storage;
  snapshot_reader reader;
  std::string label;  ///< See export_label(). Empty if the file is not an export.
  std::deque<record> records;
  std::optional<result<snapshot_info>> outcome;
  std::optional<std::string> foreign_key;  ///< The first stored key of another partition.
};

class snapshot_import final : public node_actor {
 public:
  snapshot_import(caf::actor_config& config, node_ptr context,
                  std::shared_ptr<const service> definition, partition_id partition,
                  std::string path, std::shared_ptr<snapshot_completion> completion)
      : node_actor(config, std::move(context)),
        service_(std::move(definition)),
        partition_(partition),
        path_(std::move(path)),
        completion_(std::move(completion)) {}

  const char* name() const override { return "snapshot import"; }

  void on_exit() override {
    node_actor::on_exit();
    client_.reset();
    completion_.reset();
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("import/" + std::to_string(node().ports.random->next())));
    client_ = service_client::make(shared_node(), handle(), key(),
                                   {.service = service_->name(),
                                    .target = replica_key(service_->name(), partition_),
                                    .acknowledge = acknowledgement::quorum},
                                   [this](auto, const outcome& result) { on_outcome(result); });
    file_ = std::make_shared<exported_file>(node().ports.disk, path_);
    node().ports.executor->run_steps(
        [file = file_, owner = service_, partition = partition_] {
          return file->verify_block(*owner, partition);
        },
        handle(), task{[this] { on_verified(); }});
    return serve(dispatch_table{client_->handlers()});
  }

 private:
  void on_verified() {
    if (!*file_->outcome) return finish(file_->outcome->error());
    if (const auto expected = export_label(service_->name(), partition_); file_->label != expected)
      return finish(failure{errc::invalid_input,
                            path_ + " is not an export of " + expected +
                                (file_->label.empty() ? "" : ", but of " + file_->label)});
    if (const auto& key = file_->foreign_key)
      return finish(failure{
          errc::invalid_input,
          "cannot import " + path_ + ": " + foreign_key_message(*service_, *key, partition_)});
    file_ = std::make_shared<exported_file>(node().ports.disk, path_);
    submit(/*clear=*/true, 0, 0);
  }

  /// Submits the next records, after reading the next block if necessary.
  void write_next_records() {
    if (file_->outcome)
      return *file_->outcome ? finish((**file_->outcome).records) : finish(file_->outcome->error());
    if (file_->records.empty())
      return run_job(
          lane::bulk, [file = file_] { return file->read_block(); },
          [this](bool) { write_next_records(); });
    unsigned count = 0;
    std::size_t bytes = 0;
    for (const auto& each : file_->records) {
      const auto size = 32 + each.key.size() + (each.value ? each.value->size() : 0);
      if (count > 0 && bytes + size > import_request_bytes) break;
      bytes += size;
      ++count;
    }
    submit(/*clear=*/false, count, bytes);
  }

  void submit(bool clear, unsigned count, std::size_t bytes) {
    const auto fill = [&](std::size_t, message::Request::Builder request) {
      request.setType(capnp::typeId<message::ImportRecords>());
      auto body = request.getBody().initAs<message::ImportRecords>();
      body.setClear(clear);
      for (auto out : body.initRecords(count)) {
        const auto& next = file_->records.front();
        out.setKey(data_of(next.key));
        out.setErased(!next.value);
        if (next.value) out.setValue(data_of(*next.value));
        file_->records.pop_front();
      }
    };
    client_->submit(1, fill, 64 + bytes / sizeof(capnp::word));
  }

  void on_outcome(const outcome& result) {
    if (result.kind == outcome_kind::done) return defer([this] { write_next_records(); });
    if (result.reason == message::Reason::FAILED)
      return finish(failure{errc::invalid_input, "cannot import " + path_ + ": " + result.text});
    finish(failure{errc::unreachable, "the import of " + path_ +
                                          " was interrupted and must be repeated: " + result.text});
  }

  void finish(result<std::uint64_t> records) {
    completion_->finish(std::move(records));
    quit();
  }

  std::shared_ptr<const service> service_;
  partition_id partition_;
  std::string path_;
  std::shared_ptr<snapshot_completion> completion_;
  std::shared_ptr<service_client> client_;
  std::shared_ptr<exported_file> file_;
};

}  // namespace

caf::actor spawn_snapshot_import(caf::actor_system& system, const node_ptr& node,
                                 std::shared_ptr<const service> definition,
                                 const partition_id& partition, std::string path,
                                 std::shared_ptr<snapshot_completion> completion) {
  return system.spawn<snapshot_import>(node, std::move(definition), partition, std::move(path),
                                       std::move(completion));
}

}  // namespace understudy
