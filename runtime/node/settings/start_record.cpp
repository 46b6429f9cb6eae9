#include "runtime/node/settings/start_record.hpp"

#include "runtime/core/printable.hpp"
#include "runtime/node/cluster/cluster_identity.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <fmt/format.h>

#include <sstream>

namespace understudy {

namespace {

constexpr std::size_t start_record_bytes_max = 1024;

/// The files are in the directory of the cluster id, because anything else would keep the node from
/// claiming the data directory as an empty one.
std::string start_record_path() {
  return std::string{cluster_id_directory} + "/START";
}

std::string last_good_settings_path() {
  return std::string{cluster_id_directory} + "/SETTINGS";
}

std::string settled_files_path() {
  return std::string{cluster_id_directory} + "/FILES";
}

std::string pending_files_path() {
  return std::string{cluster_id_directory} + "/EDITS";
}

// These files have the format of a view, for the sake of its checksum.
std::optional<access_texts> load_texts(disk& storage, const std::string& path) {
  const auto stored = load_view(storage, path);
  if (!stored) return std::nullopt;
  return access_texts{upgrade_stored((*stored).settings.text), (*stored).users.text};
}

status store_texts(disk& storage, const std::string& path, const access_texts& texts) {
  const auto stored = load_view(storage, path);
  const auto before = stored ? *stored : cluster_view{};
  if (before.settings.text == texts.settings.text() && before.users.text == texts.users.text)
    return done{};
  if (auto created = make_log_directory(storage, cluster_id_directory); !created) return created;
  return store_view(storage, {.settings = {texts.settings.text()}, .users = {texts.users.text}},
                    path);
}

}  // namespace

std::optional<start_record> load_start_record(disk& storage) {
  const auto content = read_whole_file(storage, start_record_path(), start_record_bytes_max);
  if (!content) return std::nullopt;
  std::istringstream in{*content};
  std::string first_line;
  std::getline(in, first_line);
  std::istringstream numbers{first_line};
  start_record record;
  numbers >> record.settings_hash >> record.build >> record.is_proven;
  if (!numbers) return std::nullopt;
  numbers >> record.is_abandoned >> record.fallbacks;  // Release 0.1.0 has not written these.
  std::getline(in, record.error);
  record.error = printable(record.error);
  return record;
}

status store_start_record(disk& storage, const start_record& record) {
  if (auto created = make_log_directory(storage, cluster_id_directory); !created) return created;
  const auto stored = replace_file(
      storage, start_record_path(),
      fmt::format("{} {} {:d} {:d} {}\n{}\n", record.settings_hash, record.build, record.is_proven,
                  record.is_abandoned, record.fallbacks, printable(record.error)));
  // The way back must also work on a disk that fills up until the next start.
  if (stored) (void)reserve_replacement(storage, start_record_path(), start_record_bytes_max);
  return stored;
}

shared_settings load_last_good_settings(disk& storage) {
  return load_texts(storage, last_good_settings_path()).value_or(access_texts{}).settings;
}

status store_last_good_settings(disk& storage, const shared_settings& settings) {
  return store_texts(storage, last_good_settings_path(), {settings});
}

std::optional<access_texts> load_settled_files(disk& storage) {
  return load_texts(storage, settled_files_path());
}

access_texts load_pending_files(disk& storage) {
  return load_texts(storage, pending_files_path()).value_or(access_texts{});
}

status store_file_states(disk& storage, const access_texts& settled, const access_texts& pending) {
  if (auto stored = store_texts(storage, pending_files_path(), pending); !stored) return stored;
  return store_texts(storage, settled_files_path(), settled);
}

}  // namespace understudy
