#include "runtime/node/settings/start_record.hpp"

#include "runtime/core/printable.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/format.h>

#include <sstream>

namespace understudy {

constexpr std::size_t start_record_bytes_max = 1024;

std::optional<start_record> load_start_record(disk& storage) {
  const auto content = read_whole_file(storage, node_file::start, start_record_bytes_max);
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
  const auto stored = node_file::store(
      storage, node_file::start,
      fmt::format("{} {} {:d} {:d} {}\n{}\n", record.settings_hash, record.build, record.is_proven,
                  record.is_abandoned, record.fallbacks, printable(record.error)));
  // The way back must also work on a disk that fills up until the next start.
  if (stored) (void)reserve_replacement(storage, node_file::start, start_record_bytes_max);
  return stored;
}

std::optional<access_texts> load_access_texts(disk& storage, const std::string& path) {
  const auto stored = load_view(storage, path);
  if (!stored) return std::nullopt;
  return access_texts{upgrade_stored((*stored).settings.text), (*stored).users.text};
}

status store_access_texts(disk& storage, const std::string& path, const access_texts& texts) {
  const auto stored = load_view(storage, path);
  const auto before = stored ? *stored : cluster_view{};
  if (before.settings.text == texts.settings.text() && before.users.text == texts.users.text)
    return done{};
  if (auto created = make_log_directory(storage, node_file::folder); !created) return created;
  return store_view(storage, {.settings = {texts.settings.text()}, .users = {texts.users.text}},
                    path);
}

shared_settings load_last_good_settings(disk& storage) {
  return load_access_texts(storage, node_file::last_good).value_or(access_texts{}).settings;
}

}  // namespace understudy
