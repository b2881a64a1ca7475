// compile_pipeline FILE.spv ENTRY
//
// Compiles one compute pipeline on the first Vulkan device. Prints the driver's statistics as "# NAME: VALUE", and then
// its assembly. With RADV_FORCE_FAMILY, Mesa's AMD driver does this without a device.

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <vulkan/vulkan.h>

enum { MAX_WORDS = 1 << 18, MAX_BINDINGS = 8, MAX_STATISTICS = 64, MAX_TEXTS = 8, MAX_TEXT_BYTES = 1 << 24 };

#define CHECK(call) require((call) == VK_SUCCESS, #call)
#define EXTENSION(device, name) ((PFN_##name)vkGetDeviceProcAddr(device, #name))

static void require(int holds, const char *what) {
  if (!holds) {
    fprintf(stderr, "failed: %s\n", what);
    exit(1);
  }
}

// It has the features that wgpu asks for and that change the generated code.
static VkDevice open_device(void) {
  VkApplicationInfo application = {.sType = VK_STRUCTURE_TYPE_APPLICATION_INFO, .apiVersion = VK_API_VERSION_1_3};
  VkInstanceCreateInfo instance_info = {
      .sType = VK_STRUCTURE_TYPE_INSTANCE_CREATE_INFO, .pApplicationInfo = &application};
  VkInstance instance;
  CHECK(vkCreateInstance(&instance_info, NULL, &instance));
  VkPhysicalDevice adapter;
  uint32_t adapters = 1;
  require(vkEnumeratePhysicalDevices(instance, &adapters, &adapter) >= 0 && adapters == 1, "finding a device");

  VkPhysicalDeviceRobustness2FeaturesEXT robustness = {
      .sType = VK_STRUCTURE_TYPE_PHYSICAL_DEVICE_ROBUSTNESS_2_FEATURES_EXT, .robustBufferAccess2 = VK_TRUE};
  VkPhysicalDeviceVulkan13Features dot_product = {
      .sType = VK_STRUCTURE_TYPE_PHYSICAL_DEVICE_VULKAN_1_3_FEATURES,
      .pNext = &robustness,
      .shaderIntegerDotProduct = VK_TRUE};
  VkPhysicalDevicePipelineExecutablePropertiesFeaturesKHR statistics = {
      .sType = VK_STRUCTURE_TYPE_PHYSICAL_DEVICE_PIPELINE_EXECUTABLE_PROPERTIES_FEATURES_KHR,
      .pNext = &dot_product,
      .pipelineExecutableInfo = VK_TRUE};
  VkDeviceQueueCreateInfo queue = {
      .sType = VK_STRUCTURE_TYPE_DEVICE_QUEUE_CREATE_INFO, .queueCount = 1, .pQueuePriorities = &(float){1}};
  VkDeviceCreateInfo device_info = {
      .sType = VK_STRUCTURE_TYPE_DEVICE_CREATE_INFO,
      .pNext = &statistics,
      .queueCreateInfoCount = 1,
      .pQueueCreateInfos = &queue,
      .enabledExtensionCount = 2,
      .ppEnabledExtensionNames = (const char *[]){"VK_KHR_pipeline_executable_properties", "VK_EXT_robustness2"},
      .pEnabledFeatures = &(VkPhysicalDeviceFeatures){.robustBufferAccess = VK_TRUE}};
  VkDevice device;
  CHECK(vkCreateDevice(adapter, &device_info, NULL, &device));
  return device;
}

// Every shader has one uniform buffer, followed by storage buffers.
static VkPipelineLayout create_layout(VkDevice device) {
  VkDescriptorSetLayoutBinding bindings[MAX_BINDINGS];
  for (uint32_t i = 0; i < MAX_BINDINGS; i++) {
    bindings[i] = (VkDescriptorSetLayoutBinding){
        .binding = i,
        .descriptorType = i == 0 ? VK_DESCRIPTOR_TYPE_UNIFORM_BUFFER : VK_DESCRIPTOR_TYPE_STORAGE_BUFFER,
        .descriptorCount = 1,
        .stageFlags = VK_SHADER_STAGE_COMPUTE_BIT};
  }
  VkDescriptorSetLayoutCreateInfo set_info = {
      .sType = VK_STRUCTURE_TYPE_DESCRIPTOR_SET_LAYOUT_CREATE_INFO, .bindingCount = MAX_BINDINGS, .pBindings = bindings};
  VkDescriptorSetLayout set;
  CHECK(vkCreateDescriptorSetLayout(device, &set_info, NULL, &set));
  VkPipelineLayoutCreateInfo layout_info = {
      .sType = VK_STRUCTURE_TYPE_PIPELINE_LAYOUT_CREATE_INFO, .setLayoutCount = 1, .pSetLayouts = &set};
  VkPipelineLayout layout;
  CHECK(vkCreatePipelineLayout(device, &layout_info, NULL, &layout));
  return layout;
}

static VkShaderModule read_module(VkDevice device, const char *path) {
  static uint32_t words[MAX_WORDS];
  FILE *file = fopen(path, "rb");
  require(file != NULL, "opening the shader");
  size_t bytes = fread(words, 1, sizeof words, file);
  require(feof(file), "reading the whole shader");
  fclose(file);
  VkShaderModuleCreateInfo info = {
      .sType = VK_STRUCTURE_TYPE_SHADER_MODULE_CREATE_INFO, .codeSize = bytes, .pCode = words};
  VkShaderModule module;
  CHECK(vkCreateShaderModule(device, &info, NULL, &module));
  return module;
}

static void print_statistics(VkDevice device, const VkPipelineExecutableInfoKHR *executable) {
  static VkPipelineExecutableStatisticKHR statistics[MAX_STATISTICS];
  uint32_t count = MAX_STATISTICS;
  for (uint32_t i = 0; i < count; i++) statistics[i].sType = VK_STRUCTURE_TYPE_PIPELINE_EXECUTABLE_STATISTIC_KHR;
  CHECK(EXTENSION(device, vkGetPipelineExecutableStatisticsKHR)(device, executable, &count, statistics));
  for (uint32_t i = 0; i < count; i++) printf("# %s: %" PRIu64 "\n", statistics[i].name, statistics[i].value.u64);
}

static void print_assembly(VkDevice device, const VkPipelineExecutableInfoKHR *executable) {
  static char buffers[MAX_TEXTS][MAX_TEXT_BYTES];
  VkPipelineExecutableInternalRepresentationKHR texts[MAX_TEXTS];
  uint32_t count = MAX_TEXTS;
  for (uint32_t i = 0; i < count; i++) {
    texts[i] = (VkPipelineExecutableInternalRepresentationKHR){
        .sType = VK_STRUCTURE_TYPE_PIPELINE_EXECUTABLE_INTERNAL_REPRESENTATION_KHR,
        .dataSize = MAX_TEXT_BYTES,
        .pData = buffers[i]};
  }
  CHECK(EXTENSION(device, vkGetPipelineExecutableInternalRepresentationsKHR)(device, executable, &count, texts));
  for (uint32_t i = 0; i < count; i++) {
    if (strcmp(texts[i].name, "Assembly") == 0) puts(buffers[i]);
  }
}

int main(int argc, char **argv) {
  require(argc == 3, "usage: compile_pipeline FILE.spv ENTRY");
  VkDevice device = open_device();
  VkComputePipelineCreateInfo info = {
      .sType = VK_STRUCTURE_TYPE_COMPUTE_PIPELINE_CREATE_INFO,
      .flags = VK_PIPELINE_CREATE_CAPTURE_STATISTICS_BIT_KHR | VK_PIPELINE_CREATE_CAPTURE_INTERNAL_REPRESENTATIONS_BIT_KHR,
      .stage = {.sType = VK_STRUCTURE_TYPE_PIPELINE_SHADER_STAGE_CREATE_INFO,
                .stage = VK_SHADER_STAGE_COMPUTE_BIT,
                .module = read_module(device, argv[1]),
                .pName = argv[2]},
      .layout = create_layout(device)};
  VkPipelineExecutableInfoKHR executable = {.sType = VK_STRUCTURE_TYPE_PIPELINE_EXECUTABLE_INFO_KHR};
  CHECK(vkCreateComputePipelines(device, VK_NULL_HANDLE, 1, &info, NULL, &executable.pipeline));
  print_statistics(device, &executable);
  print_assembly(device, &executable);
  return 0;
}
