#pragma once
/// Rewrites the records of a backup for a cluster with a multiple of the backup's partitions. This
/// module does no I/O.
///
/// A program's own record moves unchanged to the partition of its key. The key of a hidden record
/// (hidden_keys.hpp) contains its partition, and so is rewritten:
///
/// | records                                          | new partition                             |
/// |--------------------------------------------------|-------------------------------------------|
/// | summary, timer, request, reply, ticket, awaited  | that of the entity                        |
/// | effect, sent, and the effect's deadline          | that of the sending entity                |
/// | aside, dead                                      | that of the entity that handles the work  |
/// | row, and the procedures of a table               | that of the entity that has the table     |
/// | park, and the procedures of a whole partition    | all parts of the old partition            |
/// | message, tail, head, inbox                       | see channel_plan.hpp                      |
/// | serial                                           | all, with the service's highest value     |
///
/// A row or a deadline does not name its entity, and a message needs its channel's positions. A
/// first pass over the file, the *survey*, therefore collects these facts. It takes 16 bytes of
/// memory for each table and deadline.

#include <understudy/error.hpp>
#include <understudy/service.hpp>

#include "actors/cluster/backup/channel_plan.hpp"

#include <functional>
#include <map>

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::backup {

struct repartitioned_service {
  const service* definition = nullptr;
  std::uint32_t old_count = 1;
  std::uint32_t new_count = 1;  ///< A multiple of `old_count`, or the same.
};

/// Receives a record for a partition of the new cluster.
using record_sink = std::function<status(const std::string& service, std::uint32_t partition,
                                         std::string_view key, std::string_view value)>;

/// Returns the error for a backup of `service` that needs a survey, but can be read only once.
failure needs_survey_error(const std::string& service);
/// Returns the error for a file whose records differ from those of the survey.
failure changed_file_error();

class repartitioner {
 public:
  /// `services` must have every service of the backup. A service that keeps its count is rewritten
  /// too, because it may exchange messages with the others.
  explicit repartitioner(std::map<std::string, repartitioned_service> services);

  /// Returns true if any service can have hidden records.
  bool needs_survey() const;
  /// Learns from one block. Fails if this version does not know one of the hidden records.
  status survey(message::BackupRecords::Reader records);
  void finish_survey();

  /// Passes the records of one block to `sink`, and returns the first error.
  status rewrite(message::BackupRecords::Reader records, const record_sink& sink) const;
  /// Passes the tails and serials, which follow from the whole backup, to `sink`.
  status write_positions(const record_sink& sink) const;

 private:
  struct hidden_record;
  /// The new partition of each table or effect of one old partition. Sorted after the survey.
  using home_list = std::vector<std::pair<std::uint64_t, std::uint32_t>>;
  struct partition_survey {
    home_list tables;     ///< By the table's id.
    home_list deadlines;  ///< By the hash of the effect's name.
  };
  struct service_survey {
    std::map<std::uint32_t, partition_survey> partitions;
    /// The highest values of the serials that several runs of the nodes share, by name.
    std::map<std::string, channel_plan::tail> serials;
  };

  status survey_record(const hidden_record& record);
  void survey_message(const hidden_record& record);
  status rewrite_record(const hidden_record& record, const record_sink& sink) const;
  status rewrite_message(const hidden_record& record, const record_sink& sink) const;
  status rewrite_procedure(const hidden_record& record, const record_sink& sink) const;
  std::uint32_t find_home(const hidden_record& record, home_list partition_survey::*list,
                          std::uint64_t id) const;

  std::map<std::string, repartitioned_service> services_;
  std::map<std::string, service_survey> surveys_;  ///< Only the services with hidden records.
  channel_plan channels_;
  bool has_survey_ = false;
};

}  // namespace understudy::backup
