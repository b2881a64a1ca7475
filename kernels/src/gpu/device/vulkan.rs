//! What wgpu does not offer, and Vulkan does: a card's memory and identity, and an instance that needs no window system.

pub(super) use self::system::{instance_without_windows, memory_bytes, uuid};

#[cfg(any(target_os = "linux", target_os = "android", windows))]
#[expect(unsafe_code, reason = "Vulkan is a C interface")]
mod system {
    use ash::vk;
    use wgpu::hal::api::Vulkan;
    use wgpu::hal::vulkan::{CreateInstanceCallbackArgs, Instance};

    /// The size of the largest heap on the card.
    pub fn memory_bytes(adapter: &wgpu::Adapter) -> Option<u64> {
        // SAFETY: nothing is destroyed through the adapter. It keeps its instance alive, and the device belongs to that.
        let memory = unsafe {
            let adapter = adapter.as_hal::<Vulkan>()?;
            adapter
                .shared_instance()
                .raw_instance()
                .get_physical_device_memory_properties(adapter.raw_physical_device())
        };
        let heaps = memory.memory_heaps_as_slice().iter();
        heaps
            .filter(|heap| heap.flags.contains(vk::MemoryHeapFlags::DEVICE_LOCAL))
            .map(|heap| heap.size)
            .max()
    }

    /// The card's UUID, which CUDA knows it by too.
    pub fn uuid(adapter: &wgpu::Adapter) -> Option<[u8; 16]> {
        let mut identity = vk::PhysicalDeviceIDProperties::default();
        let mut properties = vk::PhysicalDeviceProperties2::default().push_next(&mut identity);
        // SAFETY: as above. The call and the structure exist from Vulkan 1.1 on.
        unsafe {
            let adapter = adapter.as_hal::<Vulkan>()?;
            let instance = adapter.shared_instance();
            let device_version = adapter.physical_device_capabilities().properties().api_version;
            if instance.instance_api_version().min(device_version) < vk::API_VERSION_1_1 {
                return None;
            }
            instance
                .raw_instance()
                .get_physical_device_properties2(adapter.raw_physical_device(), &mut properties);
        }
        Some(identity.device_uuid)
    }

    /// An instance without the extensions for windows. With them, Mesa looks for a display, and prints an error if there is
    /// none. `None` on Windows, which also needs DX12, and if Vulkan is missing, which wgpu's own instance then explains.
    pub fn instance_without_windows(descriptor: &wgpu::InstanceDescriptor) -> Option<wgpu::Instance> {
        if cfg!(windows) {
            return None;
        }

        let descriptor = wgpu::hal::InstanceDescriptor {
            name: "wgpu",
            flags: descriptor.flags,
            memory_budget_thresholds: descriptor.memory_budget_thresholds,
            backend_options: descriptor.backend_options.clone(),
            telemetry: None,
            display: None,
        };
        let for_windows =
            [ash::khr::wayland_surface::NAME, ash::khr::xcb_surface::NAME, ash::khr::xlib_surface::NAME];
        let leave_out = move |arguments: CreateInstanceCallbackArgs<'_, '_, '_>| {
            arguments.extensions.retain(|name| !for_windows.contains(name));
        };
        // SAFETY: wgpu asks for these extensions only if they exist, and looks for them again before it makes a surface,
        // which this crate never does. The instance is new, and nothing else owns it.
        unsafe {
            let instance = Instance::init_with_callback(&descriptor, Some(Box::new(leave_out))).ok()?;
            Some(wgpu::Instance::from_hal::<Vulkan>(instance))
        }
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android", windows)))]
mod system {
    pub const fn memory_bytes(_: &wgpu::Adapter) -> Option<u64> {
        None
    }

    pub const fn uuid(_: &wgpu::Adapter) -> Option<[u8; 16]> {
        None
    }

    pub const fn instance_without_windows(_: &wgpu::InstanceDescriptor) -> Option<wgpu::Instance> {
        None
    }
}
