#include "actors/replica/partition_files.hpp"

#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <charconv>
#include <optional>
#include <string_view>

namespace understudy {

namespace {

std::string partitions_directory(const std::string& service) {
  return service + "/partitions";
}

std::string count_file(const std::string& service) {
  return partitions_directory(service) + "/count";
}

std::string partition_count_text(std::uint32_t count) {
  return count == 1 ? "1 partition" : std::to_string(count) + " partitions";
}

constexpr std::uint32_t partitions_format_version = 1;
constexpr std::string_view format_prefix = "understudy partitions, format ";

failure corrupted_count_file(const std::string& path) {
  return {errc::corrupted, path + ": is damaged; it has to hold the number of partitions"};
}

/// Parses a line that consists of a number and removes the line from `text`. Returns nullopt if
/// `text` does not start with such a line.
std::optional<std::uint32_t> consume_number_line(std::string_view& text) {
  std::uint32_t number = 0;
  const auto [end, parse_error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (parse_error != std::errc{} || end == text.data() + text.size() || *end != '\n')
    return std::nullopt;
  text.remove_prefix(static_cast<std::size_t>(end + 1 - text.data()));
  return number;
}

result<std::uint32_t> decode_count(std::string_view text, const std::string& path) {
  if (!text.starts_with(format_prefix)) return corrupted_count_file(path);
  text.remove_prefix(format_prefix.size());
  const auto version = consume_number_line(text);
  if (!version || *version == 0) return corrupted_count_file(path);
  if (*version > partitions_format_version)
    return newer_format_error(path, "written in format", *version, partitions_format_version);
  const auto count = consume_number_line(text);
  if (!count || !text.empty() || *count < 2 || *count > partitions_max)
    return corrupted_count_file(path);
  return *count;
}

/// Reads the partition count file. Returns nullopt if the file does not exist.
result<std::optional<std::uint32_t>> read_count(disk& storage, const std::string& path) {
  auto text = read_whole_file(storage, path, 64);
  if (!text && text.error().code == errc::not_found) return std::optional<std::uint32_t>{};
  if (!text) return text.error();
  auto count = decode_count(*text, path);
  if (!count) return count.error();
  return std::optional{*count};
}

status write_count(disk& storage, const std::string& service, std::uint32_t count) {
  if (auto created = make_log_directory(storage, partitions_directory(service)); !created)
    return created;
  return replace_file(storage, count_file(service),
                      std::string{format_prefix} + std::to_string(partitions_format_version) +
                          "\n" + std::to_string(count) + "\n");
}

result<bool> exists(disk& storage, const std::string& path) {
  auto opened = storage.open(path, open_mode::read);
  if (opened) return true;
  if (opened.error().code == errc::not_found) return false;
  return opened.error();
}

}  // namespace

result<std::uint32_t> stored_partition_count(disk& storage, const std::string& directory) {
  auto stored = read_count(storage, count_file(directory));
  if (!stored) return stored.error();
  if (*stored) return **stored;
  auto has_recovery_state = exists(storage, directory + "/standing");
  if (!has_recovery_state) return has_recovery_state.error();
  auto log = storage.list(directory + "/log");
  if (!log) return log.error();
  return *has_recovery_state || !log->empty() ? 1u : 0u;
}

std::string log_directory_of(const std::string& service, const partition_id& partition) {
  if (partition.is_sole()) return service + "/log";
  return partitions_directory(service) + "/" + std::to_string(partition.index) + "/log";
}

result<std::vector<std::string>> loss_directories(disk& storage, const std::string& service) {
  auto stored = read_count(storage, count_file(service));
  if (!stored) return stored.error();
  if (!*stored) {
    const auto single_directory = service + "/losses";
    auto partitions = stored_partition_count(storage, service);
    if (!partitions) return partitions.error();
    auto journal = storage.list(single_directory);
    if (!journal) return journal.error();
    return *partitions == 0 && journal->empty() ? std::vector<std::string>{}
                                                : std::vector{single_directory};
  }
  std::vector<std::string> directories;
  for (std::uint32_t i = 0; i < **stored; ++i)
    directories.push_back(partitions_directory(service) + "/" + std::to_string(i) + "/losses");
  return directories;
}

status ensure_partition_count(disk& storage, const std::string& service, std::uint32_t count,
                              const std::string& directory) {
  const auto& data_directory = directory.empty() ? service : directory;
  auto stored_count = stored_partition_count(storage, data_directory);
  if (!stored_count) return stored_count.error();
  if (*stored_count == count) return done{};
  if (*stored_count != 0)
    return failure{errc::invalid_config,
                   "the data directory holds " + service + " in " +
                       partition_count_text(*stored_count) + ", and the configuration has " +
                       std::to_string(count) + ": the number never changes; set service." +
                       service + ".partitions = " + std::to_string(*stored_count) +
                       ", or start with empty data directories on all nodes"};
  return count == 1 ? status{done{}} : write_count(storage, data_directory, count);
}

}  // namespace understudy
